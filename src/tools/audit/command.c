/* SPDX-License-Identifier: Apache-2.0 */
/* zkq audit: zkq-audit, which is a program of its own. */
#include "config.h"

#include "cli/common/cli.h"

const struct command command_audit = {
	.name = "audit",
	.program = "zkq-audit",
	.about = "check ZooKeeper's transaction log for lost or duplicated tasks",
	.apart = true,
};
