/* SPDX-License-Identifier: Apache-2.0 */
/* zkq discard: dismisses failures, and turns dead letters into results. */
#include "config.h"

#include <unistd.h>

#include "base/exit_codes.h"
#include "base/words.h"
#include "cli/common/request.h"
#include "cli/common/task_view.h"

static bool all, yes;

static const struct option_row options[] = {
	{ .name = "all", .kind = OPTION_FLAG, .into = &all, .help = "all dead letters" },
	{ .name = "failed",
	    .kind = OPTION_FLAG,
	    .into = &choice.failed,
	    .help = "all failed tasks and jobs, including dead letters" },
	SELECTOR_ROWS,
	{ .letter = 'y', .name = "yes", .kind = OPTION_FLAG, .into = &yes, .help = "do not ask for confirmation" },
	{ 0 },
};

/* Elsewhere, -a only lists more, so it must not select everything here. */
static const struct option_hint hints[] = {
	{ "a", "--all selects all dead letters" },
	{ 0 },
};

static int
confirm_discard(int count, int running)
{
	if (cli_confirm("Discard %d %s%s? Retention then removes them like other results.", count,
		all ? "dead letter" : "failure", plural(count)))
		return EXIT_OK;
	return cli_fail(EXIT_NO, "NotConfirmed", NULL, true, "nothing was discarded");
}

static int
report_discard(const json_t *item)
{
	if (settings.json || !request_has_error(item, "Ended"))
		return request_report(item);
	cli_message("%s: nothing to discard: %s", TASK_ID(item), request_result_text(item));
	return EXIT_NO;
}

static int
cmd_discard(int argc, char **argv)
{
	const struct request_command command = { .method = "task.discard",
		.confirm = yes ? NULL : confirm_discard,
		.scope = "failed",
		.may_be_empty = all || choice.failed,
		.report = report_discard };

	if (all && argc > 0)
		return cli_usage("--all selects all dead letters; unexpected argument '%s'", argv[0]);
	if (choice.failed && !choice.states && argc == 0)
		choice.states = FAILED_STATES;
	if (all && !choice.states)
		choice.states = "dead";
	if (argc == 0 && selector_has_filter() && !yes && !isatty(STDIN_FILENO))
		return cli_usage("cannot ask for confirmation without a terminal: use --yes");
	return request_run(&command, argv, json_object());
}

const struct command command_discard = {
	.name = "discard",
	.about = "dismiss failures, and discard dead letters",
	.usage = "zkq discard [OPTIONS] ID...\n"
		 "zkq discard --failed [--yes] [-Q QUEUE] [--error=HASH]\n"
		 "zkq discard --all [--yes] [-Q QUEUE]",
	.everyday = "Options: failed all yes\n"
		    "Selection: queue name",
	.examples = "zkq status --state=dead\n"
		    "zkq discard --all --queue=render",
	.notes = "ID may be a name, 'last', or '-' for stdin. A dismissed failure keeps its result, but is no longer a "
		 "problem. Exit status: 0 on success, 1 if some tasks have not failed, 75 if the outcome is unknown.",
	.options = options,
	.hints = hints,
	.states = FAILED_STATES,
	.run = cmd_discard,
};
