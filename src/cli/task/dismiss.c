/* SPDX-License-Identifier: Apache-2.0 */
/* zkq dismiss: acknowledges failures. */
#include "config.h"

#include <unistd.h>

#include "base/exit_codes.h"
#include "base/words.h"
#include "cli/common/task_view.h"
#include "cli/task/request.h"

static bool yes;

static const struct option_row options[] = {
	{ .name = "failed", .kind = OPTION_FLAG, .into = &choice.failed, .help = "all failed tasks and jobs" },
	SELECTOR_ROWS,
	{ .letter = 'y', .name = "yes", .kind = OPTION_FLAG, .into = &yes, .help = "do not ask for confirmation" },
	{ 0 },
};

static const struct option_hint hints[] = {
	{ "all a", "--failed selects all failures" },
	{ 0 },
};

static int
confirm_dismiss(int count, int running)
{
	if (cli_confirm("Dismiss %d failure%s? Retention then removes them like other results.", count, plural(count)))
		return EXIT_OK;
	return cli_fail(EXIT_NO, "NotConfirmed", NULL, true, "nothing was dismissed");
}

static int
report_dismiss(const json_t *item)
{
	if (settings.json || !request_has_error(item, "Ended"))
		return request_report(item);
	cli_message("%s: nothing to dismiss: %s", TASK_ID(item), request_result_text(item));
	return EXIT_NO;
}

static int
cmd_dismiss(int argc, char **argv)
{
	const struct request_command command = { .method = "task.dismiss",
		.confirm = yes ? NULL : confirm_dismiss,
		.scope = "failed",
		.may_be_empty = choice.failed,
		.report = report_dismiss };

	if (choice.failed && argc > 0)
		return cli_usage("--failed selects all failures; unexpected argument '%s'", argv[0]);
	if (choice.failed && !choice.states)
		choice.states = FAILED_STATES;
	if (argc == 0 && selector_has_filter() && !yes && !isatty(STDIN_FILENO))
		return cli_usage("cannot ask for confirmation without a terminal: use --yes");
	return request_command_run(&command, argv, json_object());
}

const struct command command_dismiss = {
	.name = "dismiss",
	.about = "dismiss failures, so that they are no longer problems",
	.usage = "zkq dismiss [OPTIONS] ID...\n"
		 "zkq dismiss --failed [--yes] [-Q QUEUE] [--error=HASH]",
	.everyday = "Options: failed yes\n"
		    "Selection: queue name",
	.examples = "zkq status --failed\n"
		    "zkq dismiss --failed --queue=render",
	.notes = "ID may be a name, 'last', or '-' for stdin. A dismissed failure keeps its result, but is no longer a "
		 "problem. Exit status: 0 on success, 1 if some tasks have not failed, 75 if the outcome is unknown.",
	.options = options,
	.hints = hints,
	.states = FAILED_STATES,
	.run = cmd_dismiss,
};
