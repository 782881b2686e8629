/* SPDX-License-Identifier: Apache-2.0 */
/*
 * command.c: the "zkq audit" command, which executes the separate zkq-audit program.
 */
#include "config.h"

#include "cli/common/cli.h"

const struct command command_audit = {
	.name = "audit",
	.program = "zkq-audit",
	.about = "check ZooKeeper's transaction log for lost or duplicated tasks",
	.apart = true,
};
