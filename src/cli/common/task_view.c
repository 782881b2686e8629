/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task_view.c: formats a task as a line or a table row.
 */
#include "config.h"

#include "cli/common/task_view.h"

#include <assert.h>
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/duration.h"
#include "base/exit_codes.h"
#include "base/size.h"
#include "base/timestamp.h"
#include "base/words.h"
#include "core/util/alloc.h"
#include "status/reason_text.h"
#include "status/result.h"

/* Bytes of a task's own text that are shown in a column beside other text. */
#define QUOTE_MAX 200
#define STATE_COLUMN 3

const struct table_column task_columns[TASK_COLUMNS] = {
	{ .title = "ID", .field = "id", .dotted = true },
	{ .title = "NAME", .field = "name", .max = 40, .least = 24, .whole = true },
	{ .title = "QUEUE", .field = "queue", .drop = 1 },
	{ .title = "STATE", .field = "state" },
	[SCHEDULED_COLUMN] = { .title = "SCHEDULED", .field = "scheduled", .optional = true },
	{ .title = "TRY", .field = "try", .right = true, .drop = 2 },
	[AGE_COLUMN] = { .title = "AGE", .field = "age", .right = true },
	[ENDED_COLUMN] = { .title = "ENDED", .field = "ended", .hidden = true },
	{ .title = "TIME", .field = "time", .right = true, .drop = 5 },
	{ .title = "CPU", .field = "cpu", .right = true, .drop = 4, .optional = true },
	{ .title = "PEAK MEM", .field = "mem", .right = true, .drop = 3, .optional = true },
	{ .title = "WORKER / REASON", .field = "where" },
	{ .title = "WORKER", .field = "worker", .extra = true },
	{ .title = "REASON", .field = "reason", .extra = true },
	{ .title = "PRIO", .field = "priority", .right = true, .extra = true },
	{ .title = "SUBMITTED", .field = "submitted", .extra = true },
	{ .title = "STARTED", .field = "started", .extra = true },
	{ .title = "EXIT", .field = "exit", .right = true, .extra = true },
	{ .title = "SIGNAL", .field = "signal", .right = true, .extra = true },
	{ .title = "FENCE", .field = "fence", .extra = true },
	{ .title = "OUTPUT", .field = "output", .extra = true },
	{ .title = "MESSAGE", .field = "message", .extra = true },
	{ .title = "USER", .field = "user", .extra = true },
	{ .title = "COMMAND", .field = "command", .extra = true },
	{ .title = "SCHEDULE", .field = "schedule", .extra = true },
	{ .title = "HASH", .field = "error_hash", .extra = true },
	{ .title = "ERROR", .field = "error", .extra = true },
	{ .title = "ITEM", .field = "item", .extra = true, .whole = true },
	{ .title = "WAIT", .field = "wait", .right = true, .extra = true },
	{ .title = "DATE", .field = "date", .extra = true },
	{ .title = "TASK ID", .field = "task_id", .extra = true },
	{ .title = "STORED", .field = "stored", .right = true, .extra = true },
};

static bool
is_in_state(const json_t *task, const char *states)
{
	return has_any(task, "state", states);
}

const char *
task_label_id(const json_t *task, char buffer[TASK_ID_SIZE])
{
	const char *job = get_string(task, "job_id");
	const char *name = get_string(task, "member_name");

	/* Commands are proposed with the unquoted id of a job. Only a forged job is also a member. */
	if (!job || !name || json_object_get(task, "job"))
		return get_string(task, "id");
	snprintf(buffer, TASK_ID_SIZE, "%s%s%s", job, *name == '[' ? "" : "/", name);
	return buffer;
}

bool
task_has_ended(const json_t *task)
{
	return is_in_state(task, "done failed timeout cancelled expired skipped lost unknown");
}

bool
task_has_failed(const json_t *task)
{
	return is_in_state(task, "failed timeout expired lost unknown");
}

static void
append_clause(char buffer[TASK_TEXT_SIZE], const char *prefix, const char *text)
{
	const size_t len = strlen(buffer);

	snprintf(buffer + len, TASK_TEXT_SIZE - len, "%s%s%s", len ? ", " : "", prefix, text);
}

const char *
task_member_counts(const json_t *task, char buffer[TASK_TEXT_SIZE])
{
	const json_t *job = json_object_get(task, "job");
	const json_t *count;
	json_t *counts = json_object_get(job, "counts");
	const long long kept = get_count(job, "kept");
	const char *state;
	char prefix[32];

	buffer[0] = '\0';
	if (counts)
		snprintf(buffer, TASK_TEXT_SIZE, "%lld of %lld done", get_count(counts, "done") + kept,
		    get_count(job, "size") + kept);
	if (counts && get_count(job, "given_up"))
		append_format(buffer, TASK_TEXT_SIZE, " ", "(%lld given up)", get_count(job, "given_up"));

	json_object_foreach (counts, state, count) {
		snprintf(prefix, sizeof prefix, "%lld ", (long long)json_integer_value(count));
		if (json_integer_value(count) > 0 && strcmp(state, "done") != 0)
			append_clause(buffer, prefix, state);
	}
	return buffer;
}

const char *
task_format_reason(const char *sentence, const char *code, char buffer[TASK_TEXT_SIZE])
{
	if (!sentence || !code || !settings.verbose)
		return sentence;
	snprintf(buffer, TASK_TEXT_SIZE, "%s (%s)", sentence, code);
	return buffer;
}

const char *
task_reason(const json_t *task, char buffer[TASK_TEXT_SIZE])
{
	const char *reason = get_string(task, "reason");
	const char *code = get_string(task, "reason_code");

	/* The reason of a live task is its code. That of an ended task is a text, which a user may have written. */
	if (reason && has_string(task, "reason_code", reason))
		reason = reason_text_of_task(code);
	return task_format_reason(reason, code, buffer);
}

const char *
task_outcome(const json_t *task, char buffer[TASK_TEXT_SIZE])
{
	const int signal = (int)get_int(task, "signal", 0);
	const int code = (int)get_int(task, "exit", -1);
	const char *reason = get_string(task, "reason");
	const char *retried_as = get_string(task, "retried_as");
	char text[TASK_TEXT_SIZE];

	buffer[0] = '\0';
	if (signal > 0)
		snprintf(buffer, TASK_TEXT_SIZE, "signal %d (%s)", signal, strsignal(signal));
	else if (code >= 0)
		snprintf(buffer, TASK_TEXT_SIZE, "exit %d", code);
	if (is_in_state(task, "timeout"))
		append_clause(buffer, "", "time limit");
	if (reason && !has_string(task, "state", reason))
		append_clause(buffer, "", task_reason(task, text));
	if (retried_as)
		append_clause(buffer, "retried as ", retried_as);
	return buffer;
}

void
task_warn_of_given_up(const json_t *task)
{
	const char *names = get_string(json_object_get(task, "job"), "given_up_members");

	if (!get_bool(task, "given_up"))
		return;
	if (names)
		cli_message(
		    "warning: %s has no output or files from the members that were given up, and has not replaced "
		    "older local files of theirs: %s",
		    TASK_ID(task), names);
	else
		cli_message("warning: %s was given up, so it has no output or files", TASK_ID(task));
}

bool
task_was_not_executed(const json_t *task)
{
	const int code = task_exit_code(task);

	return code == EXIT_NOT_FOUND || code == EXIT_NOT_EXECUTABLE;
}

bool
task_must_explain(const json_t *task)
{
	const char *reason = get_string(task, "reason_code");

	if (reason)
		return !has_word("Cancelled MembersFailed TimeLimit", reason);
	return task_was_not_executed(task);
}

const char *
task_state_title(const json_t *task, char buffer[32])
{
	const bool is_prefetched = has_string(task, "state", "running") && has_string(task, "reason", "NotStarted");
	const char *state = is_prefetched ? "assigned" : get_string_or(task, "state", "");
	size_t i = 0;

	for (; state[i] && i < 31; i++)
		buffer[i] = (char)toupper((unsigned char)state[i]);
	buffer[i] = '\0';
	return buffer;
}

int
task_color(const json_t *task)
{
	if (is_in_state(task, "done"))
		return get_bool(task, "given_up") ? SGR_YELLOW : SGR_GREEN;
	if (is_in_state(task, "running stopping"))
		return SGR_CYAN;
	return task_has_ended(task) ? SGR_RED : SGR_NONE;
}

char *
task_last_line(const json_t *task)
{
	size_t end;
	char *tail = get_bytes(task, "tail", &end);

	while (end > 0 && (tail[end - 1] == '\n' || tail[end - 1] == '\r'))
		end--;

	size_t start = end;
	while (start > 0 && tail[start - 1] != '\n')
		start--;

	const size_t size = (end - start) * 4 + 1; /* an escaped byte takes four characters */
	char *line = xcalloc(size, 1);
	if (end > start)
		terminal_safe(tail + start, end - start, line, size);
	free(tail);
	return line;
}

/* Example: default.4.q8w2e5r1ty0u date DONE exit 0 0.002 s on w1 "Fri Nov 20 09:41:07 UTC 2026" */
void
task_print_line(const json_t *task)
{
	const char *name = get_string(task, "name");
	const char *worker = get_string(task, "worker");
	char state[32], outcome[TASK_TEXT_SIZE];
	char *line = task_last_line(task);

	terminal_print(TASK_ID(task));
	print_out("  ");
	terminal_print(name ? name : "-");
	print_out("  %s", task_state_title(task, state));
	if (*task_outcome(task, outcome)) {
		print_out("  ");
		terminal_print(outcome);
	}

	if (*task_member_counts(task, outcome))
		print_out("  %s", outcome);
	if (task_has_ended(task) && get_string(task, "started"))
		print_out("  %.3f s", get_real(task, "run_seconds"));
	if (worker) {
		print_out(" on ");
		terminal_print(worker);
	}

	if (*line)
		print_out("    \"%s\"", line);
	putchar('\n');
	free(line);
}

const char *
cli_format_time(int64_t wall_ms, char buffer[32])
{
	return timestamp_format(wall_ms, settings.utc, buffer);
}

const char *
cli_format_age(int64_t wall_ms, char buffer[32])
{
	if (wall_ms > 0)
		return duration_age(cli_wall() - wall_ms, buffer);
	return "-";
}

/* ---- table rows ---- */

/* Returns how many bytes of text to show: at most QUOTE_MAX, without splitting a UTF-8 character. */
static int
quoted_length(const char *text)
{
	size_t len = strnlen(text, QUOTE_MAX);

	for (int i = 0; i < 3 && len > 0 && ((unsigned char)text[len] & 0xc0) == 0x80; i++)
		len--;
	return (int)len;
}

static char *
describe_waiting(const json_t *task, const char *reason)
{
	static const char *const kinds[] = { "after", "after_any", "after_fail" };
	const int64_t until_ms = get_time(task, "delayed_until");
	const char *first = NULL;
	char left[DURATION_SIZE];
	bool more = false;

	if (is_in_state(task, "delayed") && until_ms)
		return xasprintf("%s for %s", reason, duration_age(until_ms - cli_wall(), left));

	for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
		const char *ids = get_string(task, kinds[i]);

		if (!ids)
			continue;
		if (first || strchr(ids, ','))
			more = true;
		if (!first)
			first = ids;
	}

	if (is_in_state(task, "blocked") && first)
		return xasprintf("%s: %.*s%s", reason, (int)strcspn(first, ","), first, more ? " and more" : "");
	return xstrdup(*reason ? reason : "-");
}

static char *
summarize_job(const json_t *task, const char *outcome)
{
	const char *retried_as = get_string(task, "retried_as");
	const char *stage = get_string(json_object_get(task, "job"), "failed_stage");
	char counts[TASK_TEXT_SIZE];

	task_member_counts(task, counts);
	if (is_in_state(task, "done") && get_string(task, "reason"))
		append_clause(counts, "", get_string(task, "reason"));
	if (get_bool(task, "orphans_killed"))
		append_clause(counts, "", "orphaned processes killed");
	if (json_object_get(task, "left_files"))
		append_clause(counts, "", "files left behind");
	if (retried_as)
		append_clause(counts, "retried as ", retried_as);

	/* The stage comes first, because a narrow table cuts the text. */
	if (stage && get_string(task, "error_line"))
		return xasprintf("%s: %s; %s", stage, get_string(task, "error_line"), counts);
	if (get_string(task, "error_line"))
		return xasprintf("%s: %s", counts, get_string(task, "error_line"));
	if (task_has_ended(task) || !*outcome)
		return xstrdup(counts);

	char *reason = describe_waiting(task, outcome);
	char *summary = xasprintf("%s; %s", counts, reason);

	free(reason);
	return summary;
}

/* Returns a new text such as "node07 (OUTCOME): MESSAGE". message may be NULL. */
static char *
describe_running(const char *worker, const char *outcome, const char *message)
{
	if (*outcome && message)
		return xasprintf("%s (%s): %.*s", worker, outcome, quoted_length(message), message);
	if (*outcome)
		return xasprintf("%s (%s)", worker, outcome);
	if (message)
		return xasprintf("%s: %.*s", worker, quoted_length(message), message);
	return xstrdup(worker);
}

/* The most informative column: the worker of a running task, the reason of a waiting one, the end of a failed one. */
static char *
summarize(const json_t *task, const char *outcome, const char *line, const char *message)
{
	const char *worker = get_string(task, "worker");

	if (json_object_get(task, "job"))
		return summarize_job(task, outcome);
	if (is_in_state(task, "done") && worker &&
	    (get_bool(task, "orphans_killed") || json_object_get(task, "left_files")))
		return xasprintf("%s (%s)", worker, outcome);
	if (is_in_state(task, "done"))
		return xstrdup(worker && !get_bool(task, "given_up") ? worker : outcome);

	/*
	 * Prefer the task's error line to its last line of output. If there was no output, the error line would only
	 * repeat the outcome.
	 */
	if (*line && get_string(task, "error_line") && !get_int(task, "signal", 0) && !is_in_state(task, "timeout"))
		line = get_string(task, "error_line");
	if (task_has_ended(task))
		return xasprintf("%s%s%.*s", outcome, *outcome && *line ? ": " : "", quoted_length(line), line);
	if (!worker || is_in_state(task, "delayed blocked"))
		return describe_waiting(task, outcome);
	return describe_running(worker, outcome, message);
}

static const char *
format_run_time(const json_t *task, int64_t started_ms, char buffer[DURATION_SIZE])
{
	const int64_t ran_ms = task_has_ended(task) ? get_ms(task, "run_seconds", 0) : cli_wall() - started_ms;

	if (started_ms <= 0)
		return NULL;
	return duration_clock(ran_ms < 0 ? 0 : ran_ms, buffer);
}

static const char *
format_integer(const json_t *task, const char *key, char buffer[32])
{
	const int64_t value = get_int(task, key, -1);

	snprintf(buffer, 32, "%lld", (long long)value);
	return value >= 0 ? buffer : NULL;
}

static const char *
format_try(const json_t *task, char buffer[32])
{
	const json_t *job = json_object_get(task, "job");

	if (job)
		return format_integer(job, "try", buffer);
	return format_integer(task, "attempt", buffer);
}

/* Formats the CPU time and the peak memory. The totals of a job are lower bounds unless all members have a result. */
static void
format_usage(const json_t *task, char cpu[32], char memory[32])
{
	const json_t *job = json_object_get(task, "job");
	const json_t *usage = job ? json_object_get(job, "totals") : task;
	const bool is_partial = job && get_count(usage, "members") < get_count(job, "size");
	const char *bound = is_partial ? ">" : "";
	const int64_t cpu_ms = get_ms(usage, "cpu_seconds", 0);
	const int64_t bytes = get_count(usage, "max_rss_bytes");
	char time[DURATION_SIZE], size[SIZE_TEXT];

	*cpu = *memory = '\0';
	if (bytes <= 0)
		return;
	snprintf(cpu, 32, "%s%s", bound, duration_clock(cpu_ms, time));
	snprintf(memory, 32, "%s%s", bound, size_short((uint64_t)bytes, size));
}

const char *
task_format_date(const json_t *task, char buffer[32])
{
	if (!get_string(task, "date") || !get_string(task, "time_of_day"))
		return get_string(task, "date");
	snprintf(buffer, 32, "%s %s", get_string(task, "date"), get_string(task, "time_of_day"));
	return buffer;
}

char *
task_name_with_date(const json_t *task, const char *unnamed)
{
	char buffer[32];
	const char *name = get_string_or(task, "name", unnamed);
	const char *date = task_format_date(task, buffer);

	if (!name)
		return NULL;
	/* The line about its job has the date of a member. */
	if (date && !json_object_get(task, "member"))
		return xasprintf("%s for %s", name, date);
	return xstrdup(name);
}

int64_t
task_wait_ms(const json_t *task)
{
	const int64_t submitted_ms = get_time(task, "submitted");
	const json_t *attempts = json_object_get(task, "attempts");
	int64_t started_ms = get_time(task, "started");

	/* A list omits the earlier attempts of a running task. */
	if (!attempts && !task_has_ended(task) && get_count(task, "attempt") > 1)
		return -1;

	EACH_ITEM (attempt, attempts) {
		if (get_time(attempt, "started") || has_string(attempt, "state", "lost")) {
			started_ms = get_time(attempt, "started");
			break;
		}
	}

	if (!submitted_ms || !started_ms)
		return -1;

	/* The two times come from different clocks. */
	return started_ms > submitted_ms ? started_ms - submitted_ms : 0;
}

/* Returns the date of a run, or else the day of the submission. A member may be part of a run of any date. */
static const char *
format_day(const json_t *task, char buffer[32])
{
	if (get_string(task, "date"))
		return get_string(task, "date");
	if (json_object_get(task, "member") || !get_time(task, "submitted"))
		return NULL;
	cli_format_time(get_time(task, "submitted"), buffer);
	buffer[strcspn(buffer, " ")] = '\0';
	return buffer;
}

static const char *
format_stored(const json_t *task, char buffer[SIZE_TEXT])
{
	const json_t *job = json_object_get(task, "job");
	const int64_t bytes = get_count(job ? json_object_get(job, "totals") : task, "files_bytes");

	return bytes > 0 ? size_short((uint64_t)bytes, buffer) : NULL;
}

void
task_format_cells(const json_t *task, task_cells_fn *use, void *context)
{
	const int64_t wait_ms = task_wait_ms(task);
	const int64_t submitted_ms = get_time(task, "submitted");
	const int64_t ended_ms = get_time(task, "ended");
	const int64_t started_ms = get_time(task, get_string(task, "started") ? "started" : "claimed");
	char stored[SIZE_TEXT];
	char outcome[TASK_TEXT_SIZE];
	char state[32], scheduled[32], try[32], age[32], run_time[32], cpu[32], memory[32], priority[32];
	char submitted[32], started[32], ended[32], exit_code[32], signal[32], wait[32], day[32];
	size_t len;
	char *line = task_last_line(task);
	char *message = get_bytes(task, "message", &len);
	char *item = get_bytes(task, "item", &len);

	task_outcome(task, outcome);
	if (task_has_ended(task) && get_bool(task, "orphans_killed") &&
	    !has_string(task, "reason_code", "OrphansKilled"))
		append_clause(outcome, "", "orphaned processes killed");
	if (json_object_get(task, "left_files"))
		append_clause(outcome, "", "files left behind");

	char *summary = summarize(task, outcome, line, message);
	format_usage(task, cpu, memory);

	/* in the order of task_columns */
	const char *cells[] = {
		TASK_ID(task),
		get_string(task, "name"),
		get_string(task, "queue"),
		task_state_title(task, state),
		task_format_date(task, scheduled),
		format_try(task, try),
		cli_format_age(ended_ms ? ended_ms : submitted_ms, age),
		cli_format_time(ended_ms, ended),
		format_run_time(task, started_ms, run_time),
		*cpu ? cpu : NULL,
		*memory ? memory : NULL,
		summary,
		get_string(task, "worker"),
		*outcome ? outcome : NULL,
		format_integer(task, "priority", priority),
		cli_format_time(submitted_ms, submitted),
		cli_format_time(started_ms, started),
		format_integer(task, "exit", exit_code),
		format_integer(task, "signal", signal),
		get_string(task, "fence"),
		*line ? line : NULL,
		message,
		get_string(task, "submitter"),
		get_string(task, "command"),
		get_string(task, "schedule"),
		get_string(task, "error_hash"),
		get_string(task, "error_line"),
		item,
		wait_ms >= 0 ? duration_clock(wait_ms, wait) : NULL,
		format_day(task, day),
		get_string(task, "id"),
		format_stored(task, stored),
	};
	static_assert(sizeof cells / sizeof *cells == TASK_COLUMNS, "one cell for each column");
	use(context, cells);

	free(line);
	free(message);
	free(item);
	free(summary);
}

static void
add_cells(void *table, const char *const *cells)
{
	table_row(table, cells);
}

void
task_add_row(struct table *table, const json_t *task)
{
	task_format_cells(task, add_cells, table);
	table_color(table, STATE_COLUMN, task_color(task));
	cli_table_limit(table);
}
