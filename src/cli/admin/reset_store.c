/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq admin reset-store: makes the cluster forget its file store.
 */
#include "config.h"

#include "cli/common/call.h"

static int
cmd_admin_reset_store(int argc, char **argv)
{
	return cli_change("admin.reset_store", NULL,
	    "the cluster has no file store now; the next zkq-store may use any directory or bucket, and 'zkq doctor' "
	    "then lists the schedules and tasks whose input is missing");
}

const struct command command_admin_reset_store = {
	.name = "admin reset-store",
	.about = "forget a file store that is lost or no longer wanted",
	.usage = "zkq admin reset-store [OPTIONS]",
	.examples = "sudo zkq admin reset-store",
	.operand = "",
	.run = cmd_admin_reset_store,
};
