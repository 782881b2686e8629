/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq cancel: cancels or signals tasks, and waits until that has taken effect.
 */
#include "config.h"

#include <signal.h>
#include <stdlib.h>
#include <strings.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/words.h"
#include "cli/common/task_view.h"
#include "cli/task/request.h"

static const char *reason, *signal_name;
static bool no_wait, dry_run, yes;

static const struct option_row options[] = {
	SELECTOR_ROWS,
	{ .name = "reason",
	    .argument = "TEXT",
	    .kind = OPTION_TEXT,
	    .into = &reason,
	    .help = "reason to record in the result" },
	{ .name = "signal",
	    .argument = "SIGNAL",
	    .kind = OPTION_TEXT,
	    .into = &signal_name,
	    .help = "only send this signal to running tasks: USR1" },
	{ .name = "no-wait", .kind = OPTION_FLAG, .into = &no_wait, .help = "do not wait for the tasks to end" },
	{ .name = "dry-run", .kind = OPTION_FLAG, .into = &dry_run, .help = "list the tasks, and change nothing" },
	{ .letter = 'y', .name = "yes", .kind = OPTION_FLAG, .into = &yes, .help = "do not ask for confirmation" },
	{ 0 },
};

static int
report_cancel(const json_t *item)
{
	const json_t *task = json_object_get(item, "task");
	const char *name = get_string(task, "name");
	char title[32];

	if (!signal_name && request_has_error(item, "Ended")) {
		request_print(item, "%s %s",
		    get_bool(item, "requested") ? "ended before the cancel reached it:" : "already",
		    request_result_text(item));
		return EXIT_NO;
	}

	if (!dry_run || json_object_get(item, "error"))
		return request_report(item);
	request_print(item, "%s: %s, %s", get_string(item, "message"), name ? name : "no name",
	    task_state_title(task, title));
	return EXIT_OK;
}

/* A selector may match many more tasks than the user expects, including those of other users. */
static int
confirm_cancel(int count, int running)
{
	if (cli_confirm("%s %d task%s (%d running) of %s? Use --dry-run to list them.",
		signal_name ? "Signal" : "Cancel", count, plural(count), running,
		choice.user ? choice.user : "any user"))
		return EXIT_OK;
	return cli_fail(EXIT_NO, "NotConfirmed", NULL, true, "no task was %s", signal_name ? "signalled" : "cancelled");
}

static bool
is_sigkill(const char *name)
{
	return strcasecmp(name, "KILL") == 0 || strcasecmp(name, "SIGKILL") == 0 || atoi(name) == SIGKILL;
}

static int
cmd_cancel(int argc, char **argv)
{
	const bool asks = !yes && !dry_run && isatty(STDIN_FILENO);
	const struct request_command command = {
		.method = signal_name ? "task.signal" : "task.cancel",
		.confirm = asks ? confirm_cancel : NULL,
		.scope = "live",
		.report = report_cancel,
	};

	if (signal_name && reason)
		return cli_usage("--reason has no effect with --signal, which does not end the task");
	if (signal_name && no_wait)
		return cli_usage("--no-wait has no effect with --signal, which does not wait for the task to end");

	if (signal_name)
		choice.members = true;

	/* The confirmation must count only the tasks that would be signalled. */
	if (signal_name && argc == 0 && selector_has_filter() && !choice.states)
		choice.states = is_sigkill(signal_name) ? "running,stopping" : "running";

	json_t *request = json_object();
	put_string(request, "signal", signal_name);
	put_string(request, "reason", reason);
	put_bool(request, "dry_run", dry_run);
	if (no_wait)
		put_bool(request, "no_wait", true);

	/* The text output shows only the state of each result, so the details are needed only with --json. */
	if (!signal_name)
		put_bool(request, "brief", !settings.json);
	return request_command_run(&command, argv, request);
}

const struct command command_cancel = {
	.name = "cancel",
	.about = "cancel waiting or running tasks",
	.usage = "zkq cancel [OPTIONS] ID...\n"
		 "zkq cancel [OPTIONS] [-Q QUEUE] [--name=PATTERN] [-s STATE] [-u USER]",
	.everyday = "Options: reason signal no-wait dry-run yes\n"
		    "Selection: queue name state",
	.examples = "zkq cancel last\n"
		    "zkq cancel --queue=render --name='frame-*'",
	.notes = "ID may be a name, 'last', or '-' for stdin. Exit status: 0 if all were cancelled, 1 if some had "
		 "ended or do not exist, 75 if the request is stored but not yet applied.",
	.options = options,
	.states = UNFINISHED_STATES,
	.run = cmd_cancel,
};
