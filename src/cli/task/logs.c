/* SPDX-License-Identifier: Apache-2.0 */
/* zkq logs: prints the output of tasks. */
#include "config.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/output.h"
#include "cli/common/early_call.h"
#include "cli/common/ids.h"
#include "cli/common/output_stream.h"
#include "cli/common/selector.h"
#include "cli/common/task_view.h"
#include "cli/follow/follow.h"
#include "cli/follow/left_files.h"
#include "core/util/alloc.h"

#define LINES_MAX 1000000
#define STARTED_STATES "running,stopping,done,failed,timeout,cancelled,lost"

static bool follow, only_stdout, only_stderr, raw, times;
static int lines, attempt;

static const struct option_row options[] = {
	SELECTOR_ROWS,
	HISTORY_ROWS,
	{ .name = "failed",
	    .kind = OPTION_FLAG,
	    .into = &choice.failed,
	    .help = "only failed tasks and members; for a schedule, select its latest failed run" },
	{ .letter = 'f',
	    .name = "follow",
	    .kind = OPTION_FLAG,
	    .into = &follow,
	    .help = "show new output until the task has ended" },
	{ .name = "lines",
	    .argument = "LINES",
	    .kind = OPTION_NUMBER,
	    .into = &lines,
	    .min = 1,
	    .max = LINES_MAX,
	    .last_wins = true,
	    .help = "show only the last LINES of each stream" },
	{ .name = "attempt",
	    .argument = "N",
	    .kind = OPTION_NUMBER,
	    .into = &attempt,
	    .min = 1,
	    .max = INT32_MAX,
	    .help = "show attempt N instead of the latest" },
	{ .name = "only-stdout", .kind = OPTION_FLAG, .into = &only_stdout, .help = "standard output only" },
	{ .name = "only-stderr", .kind = OPTION_FLAG, .into = &only_stderr, .help = "standard error only" },
	{ .name = "raw", .kind = OPTION_FLAG, .into = &raw, .help = "do not escape control characters on a terminal" },
	{ .name = "timestamps",
	    .kind = OPTION_FLAG,
	    .into = &times,
	    .help = "prefix each line with the time it was written" },
	{ 0 },
};

static const struct option_hint hints[] = {
	{ "n tail", "--lines=N shows only the last N lines" },
	{ "stdout stderr", "--only-stdout and --only-stderr select one stream" },
	{ 0 },
};

static struct {
	int64_t selected, shown, headings;
	int64_t waiting;        /* members that are left out because they have not started yet */
	const json_t *untitled; /* the member whose heading is printed before its first output; NULL = none */
} state;

/* The heading of a member includes its name and its item, unless these only repeat its stage and index. */
static void
print_heading(const json_t *task)
{
	json_auto_t *heading = json_pack("{ss}", "id", get_string(task, "id"));
	const char *name = get_string(task, "job_id") ? get_string(task, "name") : NULL;
	const char *item = get_string(task, "item");
	char *own = name && item ? xasprintf("%s[%s]", name, item) : xstrdup(name ? name : "");

	if (has_string(task, "member_name", own))
		name = NULL;
	free(own);
	if (settings.json) {
		output_stream_show(heading);
	} else if (!settings.no_header) {
		const char *space = item ? " " : "";
		const char *shown = item ? item : "";
		char *label = name ? xasprintf(" (%s%s%s)", name, space, shown) : xstrdup("");

		if (state.headings++ > 0)
			putchar('\n');
		print_out("==> %s", TASK_ID(task));
		terminal_print(label);
		print_out(" <==\n");
		free(label);
	}
	fflush(stdout);
}

static void
on_output(void *context, json_t *item)
{
	const int number = (int)get_int(item, "attempt", 0);

	if (state.untitled)
		print_heading(state.untitled);
	state.untitled = NULL;
	if (number)
		output_stream_end();
	if (number && !settings.quiet)
		cli_message("started again, attempt %d", number);
	output_stream_show(item);
	/*
	 * The reader has gone away. The task continues, but this command need not. After exit(), LeakSanitizer would
	 * report the memory of the suspended call, whose variables it does not scan.
	 */
	if (output_broken())
		_exit(output_close(cli_program(), EXIT_OK, EXIT_IO));
}

static json_t *
make_request(const char *id)
{
	json_t *request = json_object();

	put_string(request, "id", id);
	put_bool(request, "follow", follow);
	put_bool(request, "timestamps", times);
	put_bool(request, "raw", !settings.json);
	if (attempt)
		put_int(request, "attempt", attempt);
	if (lines)
		put_int(request, "lines", lines);
	if (only_stdout != only_stderr)
		put_string(request, "stream", only_stdout ? "stdout" : "stderr");
	return request;
}

/* Reports that a stream goes to a file. That is an error if the stream is required. Returns the exit code. */
static int
report_output_file(const char *id, const json_t *reply, const char *stream, const char *key, bool required)
{
	const char *file = get_string(json_object_get(reply, "task"), key);

	if (!file)
		return EXIT_OK;
	char *text = xasprintf("%s: its %s is not shown, because it goes to the file %s%s", id, stream, file,
	    attempt ? " in the last attempt" : "");
	if (required)
		cli_fail(EXIT_NO, "OutputIncomplete", id, true, "%s", text);
	else
		cli_message("%s", text);
	free(text);
	return required ? EXIT_NO : EXIT_OK;
}

static int
show_output(const json_t *task)
{
	const char *id = settings.json ? get_string(task, "id") : TASK_ID(task);
	json_t *reply;

	output_stream_begin(raw);
	const int error = early_call_try("task.output", make_request(get_string(task, "id")), on_output, NULL, &reply);
	output_stream_end();
	if (error == ZKQ_ETIMEOUT)
		return cli_fail(EXIT_TEMPORARY, "NoAnswer", id, true, "%s: timed out; the task continues", id);
	if (error == ZKQ_ENOENT)
		return cli_fail(EXIT_NO, "NotFound", id, true, "%s: %s", id,
		    get_string_or(json_object_get(task, "error"), "message", CLI_NO_TASK));
	if (error != ZKQ_OK)
		return cli_report(reply);
	int code = EXIT_OK;
	if (!only_stderr || only_stdout)
		code = report_output_file(id, reply, "stdout", "stdout_file", true);
	if (!only_stdout || only_stderr)
		code |= report_output_file(id, reply, "stderr", "stderr_file", only_stderr);
	follow_warn_of_missed_attempts(id, reply);
	if (follow && !attempt && json_object_get(reply, "task")) {
		left_files_warn(copy_members(json_object_get(reply, "task"), task, "job_id member_name"));
		follow_report_end(json_object_get(reply, "task"));
	}
	const json_t *problem = json_object_get(reply, "incomplete");
	if (!problem)
		return code;
	return cli_fail(has_string(problem, "code", "WorkerUnreachable") ? EXIT_UNAVAILABLE : EXIT_NO,
	    get_string(problem, "code"), id, true, "%s: %s", id, print_advice(get_string(problem, "message")));
}

static void
announce_output(const json_t *task)
{
	if (get_count(task, "attempt") > 0 && task_has_ended(task) && (lines || early_call_fits_output(task)))
		early_call_announce("task.output", make_request(get_string(task, "id")));
}

/* The error of task.select for a job that still has its own result. */
#define MEMBERS_REMOVED_MESSAGE "the results of some of these members were removed by retention"

/* For an item with an error. A single task that the selection has not found is left to task.output. */
static bool
may_have_output(const json_t *item)
{
	const bool names_members = get_string(item, "job_id") || strpbrk(get_string_or(item, "id", ""), "/[");

	if (has_string(json_object_get(item, "error"), "message", MEMBERS_REMOVED_MESSAGE))
		return false;
	return has_string(json_object_get(item, "error"), "code", "NotFound") && !names_members;
}

static int
show_selected(const json_t *task)
{
	const json_t *error = json_object_get(task, "error");
	const bool is_one_of_members = state.selected > 1 && get_string(task, "job_id");

	if (error && !may_have_output(task))
		return selector_report_item(task);
	if (get_bool(task, "given_up")) {
		task_warn_of_given_up(task);
		state.shown++;
		return EXIT_OK;
	}
	/* Most members of a large job may never have started, and a message for each would hide the output. */
	if (is_one_of_members && get_string(task, "state") && !get_int(task, "attempt", 0) &&
	    (task_has_ended(task) || !follow)) {
		state.waiting += !task_has_ended(task);
		return EXIT_OK;
	}
	if (is_one_of_members && !settings.json)
		state.untitled = task;
	else if (state.selected > 1)
		print_heading(task);
	state.shown++;
	const int code = show_output(task);

	state.untitled = NULL;
	/* The output does not show which member it is from, or that a time limit has ended it, and may be empty. */
	if (choice.failed && get_string(task, "job_id") && !settings.quiet && !settings.no_header)
		follow_report_failure(task);
	return code;
}

static int
cmd_logs(int argc, char **argv)
{
	if (choice.failed && !choice.states)
		choice.states = FAILED_STATES;
	if (argc == 0 && !selector_has_filter())
		return selector_missing();
	json_auto_t *request = json_pack("{ss sb}", "scope", "all", "earlier_members", true);

	if (argc == 0 && !choice.states)
		choice.states = STARTED_STATES;
	if (choice.states || !follow)
		ids_run_states = choice.states ? choice.states : STARTED_STATES;
	choice.no_inbox_names = choice.members = true;
	history_use.automatic = SEARCH_OR_FAIL;
	int code = selector_request(argv, request);

	if (code == EXIT_OK)
		code = selector_each_announced("task.select", json_incref(request), announce_output, show_selected,
		    &state.selected);
	if (code != EXIT_OK)
		return code;
	if (state.waiting)
		return cli_fail(EXIT_NO, "NotStarted", NULL, true,
		    "%lld member%s not started yet; zkq logs -f waits for them", (long long)state.waiting,
		    state.waiting == 1 ? " has" : "s have");
	if (!state.selected && choice.failed)
		return cli_fail(EXIT_NO, "NotFound", NULL, true, "no task matches, or none of them has failed");
	if (!state.shown)
		return cli_fail(EXIT_NO, "NotFound", NULL, true, "%s",
		    state.selected ? "no member has started, so there is no output" : "no task matches");
	return EXIT_OK;
}

const struct command command_logs = {
	.name = "logs",
	.about = "show the output of a task",
	.usage = "zkq logs [OPTIONS] ID...\n"
		 "zkq logs [OPTIONS] [-Q QUEUE] [--name=PATTERN] [-s STATE]",
	.everyday = "Options: follow lines attempt only-stdout only-stderr timestamps",
	.examples = "zkq logs last\n"
		    "zkq logs -f --lines=20 db-backup\n"
		    "zkq logs 'release/test[2]'\n"
		    "zkq logs --failed nightly",
	.notes = "The output comes from the task's worker or, after the task has ended, from the file store.",
	.options = options,
	.hints = hints,
	.reads = true,
	.run = cmd_logs,
};
