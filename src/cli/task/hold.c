/* SPDX-License-Identifier: Apache-2.0 */
/* zkq hold, zkq release: keeps tasks from starting, and lets them go. */
#include "config.h"

#include "cli/common/request.h"

static const char *reason;

static const struct option_row release_options[] = { SELECTOR_ROWS, { 0 } };
static const struct option_row hold_options[] = {
	SELECTOR_ROWS,
	{ .name = "reason", .argument = "TEXT", .kind = OPTION_TEXT, .into = &reason, .help = "why; lists show it" },
	{ 0 },
};

static int
cmd_hold(int argc, char **argv)
{
	json_t *request = json_object();

	put_string(request, "reason", reason);
	return request_run(&(struct request_command){ .method = "task.hold" }, argv, request);
}

static int
cmd_release(int argc, char **argv)
{
	return request_run(&(struct request_command){ .method = "task.release" }, argv, json_object());
}

const struct command command_hold = {
	.name = "hold",
	.about = "keep waiting tasks from starting",
	.usage = "zkq hold [OPTIONS] ID...\n"
		 "zkq hold [OPTIONS] [-Q QUEUE] [--name=PATTERN] [-s STATE]",
	.notes = "'-' reads ids from standard input. Exit code: 0 all are held, 1 some run, have ended or are "
		 "unknown,\n75 requested, "
		 "but not done yet. To release them: zkq release.",
	.options = hold_options,
	.run = cmd_hold,
};

const struct command command_release = {
	.name = "release",
	.about = "release held tasks",
	.usage = "zkq release [OPTIONS] ID...\n"
		 "zkq release [OPTIONS] [-Q QUEUE] [--name=PATTERN] [-s STATE]",
	.notes = "'-' reads ids from standard input. Exit code: 0 none is held any more, 1 some have ended or are "
		 "unknown,\n75 "
		 "requested, but not done yet.",
	.options = release_options,
	.run = cmd_release,
};
