/* SPDX-License-Identifier: Apache-2.0 */
/* zkq migrate: moves tasks to a worker. */
#include "config.h"

#include "cli/task/request.h"

static const char *to;
static bool anywhere, wait_for_it;

static const struct option_row options[] = {
	SELECTOR_ROWS,
	{ .name = "to", .argument = "WORKER", .kind = OPTION_TEXT, .into = &to, .help = "the destination worker" },
	{ .name = "anywhere",
	    .kind = OPTION_FLAG,
	    .into = &anywhere,
	    .help = "undo --to, so that any worker may run them" },
	{ .name = "wait",
	    .letter = 'w',
	    .kind = OPTION_FLAG,
	    .into = &wait_for_it,
	    .help = "wait until the tasks have moved" },
	{ 0 },
};

static int
cmd_migrate(int argc, char **argv)
{
	if ((to && anywhere) || (!to && !anywhere))
		return cli_usage("one of --to and --anywhere is needed");

	json_t *request = json_object();
	put_string(request, "to", to);
	put_bool(request, "anywhere", anywhere);
	put_bool(request, "wait", wait_for_it);
	return request_command_run(&(struct request_command){ .method = "task.migrate" }, argv, request);
}

const struct command command_migrate = {
	.name = "migrate",
	.about = "move tasks to another worker",
	.usage = "zkq migrate --to=WORKER [OPTIONS] ID...\n"
		 "zkq migrate --to=WORKER [OPTIONS] [-Q QUEUE] [--name=PATTERN] [-s STATE]",
	.everyday = "Options: to anywhere wait\n"
		    "Selection: worker queue name",
	.examples = "zkq migrate --to=node09 last\n"
		    "zkq migrate --to=node09 --worker=node07",
	.notes = "ID may be a name, 'last', or '-' for stdin. Exit status: 0 if all will move (with --wait: have "
		 "moved), 1 if some have ended, do not exist or cannot run there, 75 if the request is stored but "
		 "not yet applied.",
	.options = options,
	.states = UNFINISHED_STATES,
	.run = cmd_migrate,
};
