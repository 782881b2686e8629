/* SPDX-License-Identifier: Apache-2.0 */
/* zkq migrate: moves tasks to a worker. */
#include "config.h"

#include "cli/common/request.h"

static const char *to;
static bool anywhere, wait_for_it;

static const struct option_row options[] = {
	SELECTOR_ROWS,
	{ .name = "to",
	    .argument = "WORKER",
	    .kind = OPTION_TEXT,
	    .into = &to,
	    .help = "the worker that is to run them" },
	{ .name = "anywhere",
	    .kind = OPTION_FLAG,
	    .into = &anywhere,
	    .help = "take that back: any worker may run them" },
	{ .name = "wait",
	    .letter = 'w',
	    .kind = OPTION_FLAG,
	    .into = &wait_for_it,
	    .help = "wait until the worker has them, as long as it takes or for --timeout" },
	{ 0 },
};

static int
cmd_migrate(int argc, char **argv)
{
	if (!to == !anywhere)
		return cli_usage("one of --to and --anywhere is needed");
	json_t *request = json_object();
	put_string(request, "to", to);
	put_bool(request, "anywhere", anywhere);
	put_bool(request, "wait", wait_for_it);
	return request_run(&(struct request_command){ .method = "task.migrate" }, argv, request);
}

const struct command command_migrate = {
	.name = "migrate",
	.about = "move tasks to another worker",
	.usage = "zkq migrate --to WORKER [OPTIONS] ID...\n"
		 "zkq migrate --to WORKER [OPTIONS] [-Q QUEUE] [--name=PATTERN] [-s STATE]",
	.notes = "'-' reads ids from standard input. Exit code: 0 all will move, with --wait: have moved; 1 some have "
		 "ended,\nare "
		 "unknown or cannot move there; 75 requested, but not done yet.",
	.options = options,
	.run = cmd_migrate,
};
