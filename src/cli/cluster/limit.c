/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq limit list, set and remove: manage named concurrency limits.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "cli/common/call.h"
#include "cli/common/task_view.h"

#define LIMIT_VALUE_MAX 1000000000 /* as in the method limit.set */

static const struct table_column columns[] = {
	{ .title = "LIMIT", .field = "name" },
	{ .title = "QUEUE", .field = "queue" },
	{ .title = "MAX", .field = "max", .right = true },
	{ .title = "RUN", .field = "running", .right = true },
	{ .title = "SET BY", .field = "by" },
	{ .title = "AGO", .field = "set", .right = true },
};

static void
format_limit(const json_t *limit, json_t *cells)
{
	char age[32];

	if (get_bool(limit, "set"))
		put_string(cells, "queue", "(all)");
	else
		put_string(cells, "by", "(tasks)");
	put_string(cells, "set", cli_format_age(get_time(limit, "at"), age));
}

static int
cmd_limit_list(int argc, char **argv)
{
	static const struct item_table layout = {
		columns, sizeof columns / sizeof *columns, format_limit,
		"no limit is set, and no running task uses one; for the limits of a waiting task, see 'zkq explain ID'"
	};

	return cli_list("limit.list", NULL, &layout);
}

static int
cmd_limit_set(int argc, char **argv)
{
	if (argc < 2)
		return cli_usage("give a name and a number, as in zkq limit set db 3");
	if (argc > 2)
		return cli_usage("only one limit can be set at a time");

	const bool is_number = argv[1][0] && strspn(argv[1], "0123456789") == strlen(argv[1]);
	const long long max = strtoll(argv[1], NULL, 10);
	if (!is_number || max > LIMIT_VALUE_MAX)
		return cli_usage("'%s': must be a number from 0 to %d", argv[1], LIMIT_VALUE_MAX);

	json_t *request = cli_request("name", argv[0]);
	put_int(request, "max", max);
	return cli_change("limit.set", request, "%s: at most %lld at once; running tasks continue", argv[0], max);
}

static int
cmd_limit_remove(int argc, char **argv)
{
	json_t *request = cli_request("name", argv[0]);
	return cli_change("limit.remove", request, "%s: removed; the maximums given with --limit apply again", argv[0]);
}

const struct command command_limit_list = {
	.name = "limit list",
	.about = "list the named concurrency limits",
	.usage = "zkq limit list [OPTIONS]",
	.everyday = "Options: json",
	.examples = "zkq limit list",
	.reads = true,
	.columns = columns,
	.column_count = sizeof columns / sizeof *columns,
	.operand = "",
	.run = cmd_limit_list,
};

const struct command command_limit_set = {
	.name = "limit set",
	.about = "set how many tasks with a named limit may run at once",
	.usage = "zkq limit set [OPTIONS] LIMIT N",
	.examples = "zkq limit set db 3",
	.notes = "N overrides the number given with --limit, also for tasks that are already waiting, and counts the "
		 "tasks of all queues together. If N is 0, none of them starts.",
	.run = cmd_limit_set,
};

const struct command command_limit_remove = {
	.name = "limit remove",
	.about = "remove the override of a named limit",
	.usage = "zkq limit remove [OPTIONS] LIMIT",
	.examples = "zkq limit remove db",
	.operand = "limit",
	.run = cmd_limit_remove,
};
