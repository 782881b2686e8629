/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq retry: resubmits tasks that have ended, as new tasks.
 */
#include "config.h"

#include "base/exit_codes.h"
#include "base/last_id.h"
#include "base/output.h"
#include "cli/common/request.h"
#include "cli/common/task_view.h"
#include "cli/task/wait.h"

static bool again, no_deps, allow_unsigned, wait_for;

static const struct option_row options[] = {
	{ .name = "failed",
	    .kind = OPTION_FLAG,
	    .into = &choice.failed,
	    .help = "all failed tasks: not DONE, CANCELLED, SKIPPED or DISCARDED" },
	SELECTOR_ROWS,
	REASON_CONTAINS_ROW,
	{ .name = "again", .kind = OPTION_FLAG, .into = &again, .help = "include tasks that were already retried" },
	{ .letter = 'w',
	    .name = "wait",
	    .kind = OPTION_FLAG,
	    .into = &wait_for,
	    .help = "wait for the new tasks, and exit with their exit code" },
	{ .name = "no-deps",
	    .kind = OPTION_FLAG,
	    .into = &no_deps,
	    .help = "start them at once, and do not retry the tasks that were skipped because of them" },
	{ .name = "unsigned",
	    .kind = OPTION_FLAG,
	    .into = &allow_unsigned,
	    .help = "also retry the given ids if their signature is missing or invalid" },
	{ 0 },
};

static const struct option_hint hints[] = {
	{ "mem cpus gpus res time-limit t priority p retries r env e where not-on",
	    "a retry repeats the task unchanged; to change it, submit a new task with 'zkq submit'" },
	{ 0 },
};

static struct {
	bool by_options; /* the tasks are selected by options instead of ids */
	bool sent_files; /* a new task has the files of the old one */
	int items, dependents, before, refused;
	json_t *created; /* pairs of an old and a new id */
} state;

static void
print_failure(const json_t *item)
{
	const char *id = TASK_ID(item), *message = get_string(json_object_get(item, "error"), "message");

	if (get_string(item, "unconfirmed_id"))
		cli_message("%s: outcome unknown: %s; look for %s", id, message, get_string(item, "unconfirmed_id"));
	else if (request_has_error(item, "NotEnded"))
		cli_message("%s: has not ended: nothing to retry", id);
	else if (request_has_error(item, "NotFound"))
		cli_message("%s: %s", id, message);
	else
		cli_message("%s: not retried: %s", id, message);
}

static int
report_retry(const json_t *item)
{
	const json_t *error = json_object_get(item, "error");
	const char *new_id = get_string(item, "retried_as");
	const bool dependent = get_bool(item, "dependent"), impossible = request_has_error(item, "Invalid");

	state.items++;
	if (error && !settings.json)
		print_failure(item);
	if (!error && !get_bool(item, "existed")) {
		cli_accepted();
		add_value(state.created, json_pack("[ss]", get_string(item, "id"), new_id));
		state.dependents += dependent;
		state.sent_files |= get_bool(item, "sent_files");
		if (!settings.json)
			puts(new_id);
		fflush(stdout);
		if (get_string(item, "removed_workers"))
			cli_message("warning: leaving out removed workers: %s", get_string(item, "removed_workers"));
		return EXIT_OK;
	}
	/* A dependent task that another failure still blocks, or that was just retried, is no error of this command. */
	if (dependent && (!error || impossible))
		return EXIT_OK;
	if (error) {
		state.refused++;
		return impossible ? EXIT_NO : cli_exit_code(error);
	}
	state.before++;
	if (!state.by_options && !settings.json)
		cli_message("%s: already retried as %s; use --again to retry it once more", TASK_ID(item), new_id);
	return state.by_options ? EXIT_OK : EXIT_NO;
}

/* Saves the last new id. If the new ids may not have reached the reader, repeats them on standard error. */
static void
keep_new_ids(void)
{
	const size_t count = json_array_size(state.created);
	const bool unread = count && output_unread();

	for (size_t i = 0; i < count; i++) {
		const json_t *pair = json_array_get(state.created, i);
		const char *new_id = json_string_value(json_array_get(pair, 1));

		if (unread)
			cli_message("%s: retried as %s", json_string_value(json_array_get(pair, 0)), new_id);
		if (i == count - 1)
			last_id_save(settings.zk, settings.root, new_id);
	}
}

static void
print_summary(void)
{
	const size_t created = json_array_size(state.created);

	if (state.dependents)
		cli_message("%zu retried, including %d that had been skipped as a result", created, state.dependents);
	else
		cli_message("%zu retried", created);
	if (state.before)
		cli_message("%d had already been retried; use --again to include them", state.before);
	if (state.refused)
		cli_message("%d not retried", state.refused);
}

/* Waits for the new tasks. code is the exit code of the retry itself, whose failure takes precedence. */
static int
wait_for_new_tasks(int code)
{
	json_t *ids = json_array();

	EACH_ITEM (pair, state.created)
		json_array_append(ids, json_array_get(pair, 1));
	/* As in zkq wait, a signal ends the command, and the tasks continue. */
	cli_catch_signals(SIG_DFL);
	fflush(stdout);
	const int result = wait_for_ids(ids);

	return code == EXIT_OK ? result : EXIT_ZKQ_ERROR;
}

static int
cmd_retry(int argc, char **argv)
{
	const struct request_command command = { .method = "task.retry",
		.scope = "failed",
		.may_be_empty = argc == 0 && (choice.failed || choice.since),
		.report = report_retry };

	if (wait_for)
		cli_set_as_task();
	if (choice.failed && argc > 0)
		return cli_usage("--failed selects all failed tasks; unexpected argument '%s'", argv[0]);
	if (allow_unsigned && argc == 0)
		return cli_usage("--unsigned requires the ids of the tasks; check each with 'zkq show' first");
	if ((choice.failed || request_reason_part) && !choice.states)
		choice.states = FAILED_STATES;
	json_t *request = json_object();
	put_bool(request, "again", again);
	put_bool(request, "no_deps", no_deps);
	put_bool(request, "unsigned", allow_unsigned);
	state.by_options = argc == 0;
	state.created = json_array();
	int code = request_run(&command, argv, request);
	keep_new_ids();
	if (!settings.json && !settings.quiet && state.items > (state.by_options ? 0 : 1))
		print_summary();
	if (!settings.json && !settings.quiet && state.sent_files)
		cli_message("the retry uses the script and files as they were submitted");
	if (!cli_signal)
		code =
		    wait_for && json_array_size(state.created) ? wait_for_new_tasks(code) : cli_error_exit_code(code);
	json_decref(state.created);
	return code;
}

const struct command command_retry = {
	.name = "retry",
	.about = "submit failed tasks again",
	.usage = "zkq retry [OPTIONS] ID...\n"
		 "zkq retry --failed [--since=TIME] [-Q QUEUE] [--name=PATTERN] [-s STATE]",
	.everyday = "Options: failed again wait\n"
		    "Selection: queue name since",
	.examples = "zkq retry last\n"
		    "zkq retry --failed --since=1h",
	.notes = "ID may be a name, 'last', or '-' for stdin. Prints the ids of the new tasks. Exit status: 0 if all "
		 "were retried, 1 if some have not ended, do not exist or were already retried, 75 if the outcome "
		 "is unknown; with --wait, that of zkq wait.",
	.options = options,
	.hints = hints,
	.states = FAILED_STATES ",cancelled,skipped,discarded",
	.run = cmd_retry,
};
