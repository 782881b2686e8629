/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq hold and zkq release: prevent tasks from starting, and allow it again.
 */
#include "config.h"

#include "cli/task/request.h"

static const char *reason;

static const struct option_row release_options[] = { SELECTOR_ROWS, { 0 } };
static const struct option_row hold_options[] = {
	SELECTOR_ROWS,
	{ .name = "reason",
	    .argument = "TEXT",
	    .kind = OPTION_TEXT,
	    .into = &reason,
	    .help = "reason to show in lists" },
	{ 0 },
};

static int
cmd_hold(int argc, char **argv)
{
	json_t *request = json_object();

	put_string(request, "reason", reason);
	return request_command_run(&(struct request_command){ .method = "task.hold" }, argv, request);
}

static int
cmd_release(int argc, char **argv)
{
	return request_command_run(&(struct request_command){ .method = "task.release" }, argv, json_object());
}

const struct command command_hold = {
	.name = "hold",
	.about = "prevent waiting tasks from starting",
	.usage = "zkq hold [OPTIONS] ID...\n"
		 "zkq hold [OPTIONS] [-Q QUEUE] [--name=PATTERN] [-s STATE]",
	.everyday = "Options: reason\n"
		    "Selection: queue name state",
	.examples = "zkq hold --reason='input is late' last",
	.notes = "ID may be a name, 'last', or '-' for stdin. 'zkq release' undoes a hold. Exit status: 0 if all are "
		 "held, 1 if some are running, have ended or do not exist, 75 if the request is stored but not yet "
		 "applied.",
	.options = hold_options,
	.states = UNFINISHED_STATES,
	.run = cmd_hold,
};

const struct command command_release = {
	.name = "release",
	.about = "allow held tasks to start",
	.usage = "zkq release [OPTIONS] ID...\n"
		 "zkq release [OPTIONS] [-Q QUEUE] [--name=PATTERN] [-s STATE]",
	.everyday = "Selection: queue name state",
	.examples = "zkq release last\n"
		    "zkq release --queue=render",
	.notes = "ID may be a name, 'last', or '-' for stdin. Exit status: 0 if none is held any more, 1 if some "
		 "have ended or do not exist, 75 if the request is stored but not yet applied.",
	.options = release_options,
	.states = "held",
	.run = cmd_release,
};
