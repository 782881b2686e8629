/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "cli/common/task_info.h"

#include <ctype.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/duration.h"
#include "base/exit_codes.h"
#include "base/memory.h"
#include "base/timestamp.h"
#include "cli/common/cli.h"

static bool
has_state(const struct zkq_info *info, const char *state)
{
	return info->state && strcmp(info->state, state) == 0;
}

int
task_info_exit(const struct zkq_info *info)
{
	if (!info->ended)
		return EXIT_OURS;
	if (has_state(info, "done"))
		return EXIT_OK;
	if (has_state(info, "discarded") || has_state(info, "lost"))
		return EXIT_OURS;
	/* Of a dead letter too: its last attempt, when its retries are used up. */
	if (info->signal > 0)
		return EXIT_SIGNAL + info->signal;
	if (info->exit_code > 0)
		return info->exit_code;
	/* It said 0 after being told to stop: that is no success. */
	if (has_state(info, "timeout"))
		return EXIT_SIGNAL + SIGTERM;
	return EXIT_OURS;
}

const char *
task_info_outcome(const struct zkq_info *info, char buffer[TASK_INFO_TEXT])
{
	int n = 0;

	buffer[0] = '\0';
	if (!info->ended) {
		if (info->reason)
			snprintf(buffer, TASK_INFO_TEXT, "%s", info->reason);
		return buffer;
	}
	if (info->signal > 0)
		n = snprintf(buffer, TASK_INFO_TEXT, "signal %d (%s)", info->signal, strsignal(info->signal));
	else if (info->exit_code >= 0)
		n = snprintf(buffer, TASK_INFO_TEXT, "exit %d", info->exit_code);
	if (n >= TASK_INFO_TEXT)
		return buffer;
	if (has_state(info, "timeout"))
		snprintf(buffer + n, TASK_INFO_TEXT - (size_t)n, "%stime limit", n ? ", " : "");
	else if (info->reason && !has_state(info, info->reason))
		snprintf(buffer + n, TASK_INFO_TEXT - (size_t)n, "%s%s", n ? ", " : "", info->reason);
	/* The reason of a dead letter that was retried names the new task already. */
	if (info->retried_as && !strstr(buffer, info->retried_as)) {
		const size_t len = strlen(buffer);

		snprintf(buffer + len, TASK_INFO_TEXT - len, "%sretried as %s", len ? ", " : "", info->retried_as);
	}
	return buffer;
}

const char *
task_info_drop_cause(const struct zkq_info *info)
{
	return info->stdout_bytes > ZKQ_OUTPUT_BYTES_MAX || info->stderr_bytes > ZKQ_OUTPUT_BYTES_MAX
	    ? "workers keep only the first 64 MiB and the last 1 MiB of a stream"
	    : "the worker's disk was full or failed";
}

const char *
task_info_state(const struct zkq_info *info, char buffer[32])
{
	size_t i = 0;

	for (; info->state && info->state[i] && i < 31; i++)
		buffer[i] = (char)toupper((unsigned char)info->state[i]);
	buffer[i] = '\0';
	return buffer;
}

int
task_info_color(const struct zkq_info *info)
{
	if (has_state(info, "done"))
		return 32;
	if (has_state(info, "running") || has_state(info, "stopping"))
		return 36;
	return info->ended ? 31 : 0;
}

char *
task_info_last_line(const struct zkq_info *info)
{
	size_t end = info->tail ? info->tail_size : 0;

	while (end > 0 && (info->tail[end - 1] == '\n' || info->tail[end - 1] == '\r'))
		end--;
	size_t start = end;
	while (start > 0 && info->tail[start - 1] != '\n')
		start--;
	char *line = memory_new((end - start) * 4 + 1);
	if (end > start)
		terminal_safe(info->tail + start, end - start, line, (end - start) * 4 + 1);
	return line;
}

/* "default.4.q8w2e5r1ty0u  date  DONE  exit 0  0.002 s on w1    "Fri Nov 20 09:41:07 UTC 2026"". */
void
task_info_print_line(const struct zkq_info *info)
{
	char state[32], outcome[TASK_INFO_TEXT];
	char *line = task_info_last_line(info);

	task_info_outcome(info, outcome);
	terminal_print(info->id);
	fputs("  ", stdout);
	terminal_print(info->name ? info->name : "-");
	printf("  %s", task_info_state(info, state));
	if (*outcome) {
		fputs("  ", stdout);
		terminal_print(outcome);
	}
	if (info->ended && info->started_ms > 0)
		printf("  %.3f s", info->run_seconds);
	if (info->worker) {
		fputs(" on ", stdout);
		terminal_print(info->worker);
	}
	if (*line)
		printf("    \"%s\"", line);
	putchar('\n');
	free(line);
}

bool
task_info_failed(const struct zkq_info *info)
{
	/* Of what was skipped the cause has failed, if anything has. */
	return info->ended && !has_state(info, "done") && !has_state(info, "cancelled") &&
	    !has_state(info, "skipped") && !has_state(info, "discarded");
}

void
task_info_print_held(const struct zkq_info *info)
{
	char time[32];

	if (!info->held)
		return;
	printf("%-10ssince %s", "Held", info->held_ms > 0 ? task_info_time(info->held_ms, time) : "an unknown time");
	if (info->held_by) {
		fputs(" by ", stdout);
		terminal_print(info->held_by);
	}
	if (info->held_reason) {
		fputs(": ", stdout);
		terminal_print(info->held_reason);
	}
	fputs(info->worker ? "; it runs, and is held if it waits again\n" : "\n", stdout);
}

void
task_info_print_move(const struct zkq_info *info)
{
	if (!info->to)
		return;
	fputs("Moves     to ", stdout);
	terminal_print(info->to);
	puts(info->worker ? ", when there is room for it" : " and nowhere else");
}

void
task_info_print_delayed(const struct zkq_info *info)
{
	char time[32], left[DURATION_SIZE];
	const int64_t now_ms = cli_wall(),
		      until_ms =
			  has_state(info, "delayed") || info->delayed_until_ms > now_ms ? info->delayed_until_ms : 0;

	if (until_ms && info->attempt)
		printf("%-10suntil %s, %s from now\n", "Delayed", task_info_time(until_ms, time),
		    duration_age(until_ms - now_ms, left));
	else if (until_ms)
		printf("%-10s%s %s, in %s\n", "Starts", has_state(info, "delayed") ? "at" : "not before",
		    task_info_time(until_ms, time), duration_age(until_ms - now_ms, left));
	if (info->start_by_ms && info->start_by_ms <= now_ms)
		printf("%-10s%s: that is over, so the leader ends it as expired\n", "Start by",
		    task_info_time(info->start_by_ms, time));
	else if (info->start_by_ms)
		printf("%-10s%s, in %s, or it expires\n", "Start by", task_info_time(info->start_by_ms, time),
		    duration_age(info->start_by_ms - now_ms, left));
}

void
task_info_print_after(const struct zkq_info *info)
{
	const struct {
		const char *ids, *words;
	} kinds[] = { { info->after, "this is done" }, { info->after_any, "this is ended" },
		{ info->after_fail, "all of these have ended and one has failed" } };

	for (int i = 0; i < 3; i++) {
		if (!kinds[i].ids)
			continue;
		printf("%-10swhen %s: ", "Starts", kinds[i].words);
		terminal_print(kinds[i].ids);
		putchar('\n');
	}
}

/* "2  failed  exit 2  on w1  1.200 s, ended 2026-11-20 08:31:04" */
static void
print_attempt(const struct zkq_attempt *attempt, bool first)
{
	char time[32];

	printf("%-10s%d  %s", first ? "Attempts" : "", attempt->number, attempt->state);
	if (attempt->exit_code >= 0)
		printf("  exit %d", attempt->exit_code);
	if (attempt->signal)
		printf("  signal %d", attempt->signal);
	if (attempt->reason) {
		fputs("  ", stdout);
		terminal_print(attempt->reason);
	}
	if (attempt->worker) {
		fputs("  on ", stdout);
		terminal_print(attempt->worker);
	}
	if (attempt->started_ms)
		printf("  %.3f s", attempt->run_seconds);
	if (attempt->paused_seconds > 0)
		printf("  paused %.3f s", attempt->paused_seconds);
	if (attempt->orphans_killed)
		fputs("  orphaned processes killed", stdout);
	if (attempt->ended_ms)
		printf("  ended %s", task_info_time(attempt->ended_ms, time));
	putchar('\n');
}

/* Of many attempts only the first and the last are kept: how many are missing before this one. */
static int
attempts_omitted_before(const struct zkq_info *info, int index)
{
	int missing = index > 0 ? info->attempts[index].number - info->attempts[index - 1].number - 1 : 0;

	return missing > 0 ? missing : 0;
}

void
task_info_print_attempts(const struct zkq_info *info)
{
	for (int i = 0; i < info->attempt_count; i++) {
		int missing = attempts_omitted_before(info, i);

		if (missing)
			printf("%-10s%d more, which are not kept\n", "", missing);
		print_attempt(&info->attempts[i], i == 0);
	}
}

const char *
task_info_time(int64_t wall_ms, char buffer[32])
{
	return timestamp_format(wall_ms, settings.utc, buffer);
}

const char *
task_info_age(int64_t wall_ms, char buffer[32])
{
	return wall_ms > 0 ? duration_age(cli_wall() - wall_ms, buffer) : "-";
}

/* Known strings only: absent means unknown. */
static void
add_known_string(struct jsonout *json, const char *key, const char *text)
{
	if (text)
		jsonout_string(json, key, text);
}

static void
add_known_time(struct jsonout *json, const char *key, int64_t wall_ms)
{
	if (wall_ms > 0)
		jsonout_time(json, key, wall_ms);
}

static void
add_attempts(struct jsonout *json, const struct zkq_info *info)
{
	int missing = 0;

	jsonout_array(json, "attempts");
	for (int i = 0; i < info->attempt_count; i++) {
		const struct zkq_attempt *attempt = &info->attempts[i];

		missing += attempts_omitted_before(info, i);
		jsonout_object(json, NULL);
		jsonout_number(json, "attempt", attempt->number);
		jsonout_string(json, "state", attempt->state);
		if (attempt->exit_code >= 0)
			jsonout_number(json, "exit", attempt->exit_code);
		if (attempt->signal)
			jsonout_number(json, "signal", attempt->signal);
		add_known_string(json, "reason", attempt->reason);
		add_known_string(json, "worker", attempt->worker);
		add_known_time(json, "started", attempt->started_ms);
		add_known_time(json, "ended", attempt->ended_ms);
		jsonout_real(json, "run_seconds", attempt->run_seconds);
		if (attempt->paused_seconds > 0)
			jsonout_real(json, "paused_seconds", attempt->paused_seconds);
		if (attempt->orphans_killed)
			jsonout_bool(json, "orphans_killed", true);
		jsonout_end(json);
	}
	jsonout_end(json);
	if (missing)
		jsonout_number(json, "attempts_missing", missing);
}

void
task_info_json(struct jsonout *json, const struct zkq_info *info)
{
	add_known_string(json, "id", info->id);
	add_known_string(json, "queue", info->queue);
	add_known_string(json, "name", info->name);
	add_known_string(json, "state", info->state);
	jsonout_string(json, "reason", info->reason);
	add_known_string(json, "worker", info->worker);
	if (info->priority >= 0)
		jsonout_number(json, "priority", info->priority);
	if (info->attempt > 0)
		jsonout_number(json, "attempt", info->attempt);
	add_known_string(json, "fence", info->fence);
	if (info->held) {
		jsonout_object(json, "held");
		add_known_string(json, "by", info->held_by);
		add_known_string(json, "reason", info->held_reason);
		add_known_time(json, "since", info->held_ms);
		jsonout_end(json);
	}
	add_known_string(json, "to", info->to);
	add_known_time(json, "submitted", info->submitted_ms);
	add_known_time(json, "claimed", info->claimed_ms);
	add_known_time(json, "started", info->started_ms);
	add_known_time(json, "delayed_until", info->delayed_until_ms);
	add_known_time(json, "start_by", info->start_by_ms);
	add_known_string(json, "after", info->after);
	add_known_string(json, "after_any", info->after_any);
	add_known_string(json, "after_fail", info->after_fail);
	add_known_string(json, "retried_as", info->retried_as);
	if (info->attempt_count)
		add_attempts(json, info);
	add_known_string(json, "message", info->message);
	if (info->paused_seconds > 0)
		jsonout_real(json, "paused_seconds", info->paused_seconds);
	if (info->orphans_killed)
		jsonout_bool(json, "orphans_killed", true);
	add_known_string(json, "cancelled_by", info->cancelled_by);
	if (info->ended) {
		add_known_time(json, "ended", info->ended_ms);
		if (info->exit_code >= 0)
			jsonout_number(json, "exit", info->exit_code);
		else
			jsonout_null(json, "exit");
		if (info->signal > 0)
			jsonout_number(json, "signal", info->signal);
		else
			jsonout_null(json, "signal");
		jsonout_bool(json, "dead", info->dead);
		jsonout_real(json, "run_seconds", info->run_seconds);
		jsonout_real(json, "cpu_seconds", info->cpu_seconds);
		jsonout_number(json, "max_rss_bytes", (int64_t)info->max_rss_bytes);
		jsonout_number(json, "stdout_bytes", (int64_t)info->stdout_bytes);
		jsonout_number(json, "stderr_bytes", (int64_t)info->stderr_bytes);
		jsonout_number(json, "dropped_bytes", (int64_t)info->dropped_bytes);
		jsonout_bool(json, "log_complete", info->log_complete);
		if (info->tail)
			jsonout_bytes(json, "tail", info->tail, info->tail_size);
	}
	if (info->task_json)
		jsonout_text(json, "task", info->task_json, strlen(info->task_json));
}

void
task_info_json_error(struct jsonout *json, const char *id, int error)
{
	add_known_string(json, "id", id);
	jsonout_object(json, "error");
	jsonout_string(json, "code", cli_error_word(error));
	jsonout_string(json, "message", zkq_strerror(error));
	jsonout_end(json);
}

static char *held;
static size_t held_size;

void
task_info_json_begin(struct jsonout *json, const char *schema)
{
	FILE *out = open_memstream(&held, &held_size);

	jsonout_start(json, out ? out : stdout);
	jsonout_object(json, NULL);
	jsonout_string(json, "schema", schema);
	jsonout_time(json, "time", cli_wall());
	jsonout_array(json, "items");
}

void
task_info_json_finish(struct jsonout *json, bool print)
{
	jsonout_end(json);
	if (json->out == stdout)
		return;
	fclose(json->out);
	if (print)
		fwrite(held, 1, held_size, stdout);
	free(held);
	held = NULL;
}

void
task_info_json_line(struct jsonout *json, const char *schema)
{
	jsonout_start(json, stdout);
	jsonout_object(json, NULL);
	jsonout_string(json, "schema", schema);
}

void
task_info_json_done(struct jsonout *json, const char *schema, const char *name)
{
	task_info_json_line(json, schema);
	jsonout_time(json, "time", cli_wall());
	jsonout_string(json, "name", name);
}

const struct table_column info_columns[] = {
	{ .title = "ID", .field = "id", .least = 24, .whole = true },
	{ .title = "NAME", .field = "name", .max = 20, .least = 8 },
	{ .title = "QUEUE", .field = "queue", .drop = 1 },
	{ .title = "STATE", .field = "state" },
	{ .title = "TRY", .field = "try", .right = true, .drop = 2 },
	{ .title = "AGE", .field = "age", .right = true },
	{ .title = "TIME", .field = "time", .right = true, .drop = 3 },
	{ .title = "WORKER / REASON", .field = "where" },
	{ .title = "WORKER", .field = "worker", .extra = true },
	{ .title = "REASON", .field = "reason", .extra = true },
	{ .title = "PRIO", .field = "priority", .right = true, .extra = true },
	{ .title = "SUBMITTED", .field = "submitted", .extra = true },
	{ .title = "STARTED", .field = "started", .extra = true },
	{ .title = "ENDED", .field = "ended", .extra = true },
	{ .title = "EXIT", .field = "exit", .right = true, .extra = true },
	{ .title = "SIGNAL", .field = "signal", .right = true, .extra = true },
	{ .title = "FENCE", .field = "fence", .extra = true },
	{ .title = "OUTPUT", .field = "output", .extra = true },
	{ .title = "MESSAGE", .field = "message", .extra = true },
};

#define COLUMNS TASK_INFO_COLUMNS
_Static_assert(sizeof info_columns / sizeof info_columns[0] == TASK_INFO_COLUMNS, "as many as task_info.h says");

#define SAID_MAX 200 /* bytes of what a task said, beside its worker or its end: the column must stay readable */

/* When it began to run, as far as is known. */
static int64_t
start_time(const struct zkq_info *info)
{
	return info->started_ms > 0 ? info->started_ms : info->claimed_ms;
}

/* "-" for what has not begun; for what runs, until now by the clock of this host. */
static const char *
run_time(const struct zkq_info *info, char buffer[DURATION_SIZE])
{
	if (info->ended && info->started_ms > 0)
		return duration_clock((int64_t)(info->run_seconds * 1000 + 500), buffer);
	int64_t ran_ms = cli_wall() - start_time(info);
	if (!info->ended && start_time(info) > 0)
		return duration_clock(ran_ms < 0 ? 0 : ran_ms, buffer);
	return NULL;
}

/* How many bytes of text are shown beside others: at most SAID_MAX, and no part of a character. */
static int
shown_length(const char *text)
{
	size_t len = strnlen(text, SAID_MAX);

	for (int i = 0; i < 3 && len > 0 && ((unsigned char)text[len] & 0xc0) == 0x80; i++)
		len--;
	return (int)len;
}

/* The column that says most: the worker of what runs, the reason of what waits, the end of what failed. */
static void
where_column(const struct zkq_info *info, const char *outcome, const char *line, char *text, size_t size)
{
	const char *message = info->message,
		   *other = info->after ? info->after
	    : info->after_any           ? info->after_any
					: info->after_fail;
	char left[DURATION_SIZE];

	if (has_state(info, "delayed") && info->delayed_until_ms)
		snprintf(text, size, "(%s) for %s", outcome, duration_age(info->delayed_until_ms - cli_wall(), left));
	else if (has_state(info, "blocked") && other)
		snprintf(text, size, "(%s) on %.*s%s", outcome, (int)strcspn(other, ","), other,
		    strchr(other, ',') || !!info->after + !!info->after_any + !!info->after_fail > 1 ? " and more"
												     : "");
	else if (info->ended && !has_state(info, "done"))
		snprintf(text, size, "%s%s%.*s", outcome, *outcome && *line ? ": " : "", shown_length(line), line);
	else if (info->ended && info->worker && info->orphans_killed)
		snprintf(text, size, "%s (%s)", info->worker, outcome);
	else if (info->ended || !info->worker)
		snprintf(text, size, *outcome && !info->ended ? "(%s)" : "%s",
		    info->ended && info->worker ? info->worker
			: *outcome              ? outcome
						: "-");
	else
		snprintf(text, size, "%s%s%s%s%s%.*s", info->worker, *outcome ? " (" : "", outcome, *outcome ? ")" : "",
		    message ? ": " : "", message ? shown_length(message) : 0, message ? message : "");
}

void
task_row_format(struct task_row *row, const struct zkq_info *info)
{
	char state[32], attempt[16], age[DURATION_SIZE], clock[DURATION_SIZE], outcome[TASK_INFO_TEXT],
	    last[2 * TASK_INFO_TEXT];
	char priority[16], code[16], number[16], times[3][32];
	char *line = task_info_last_line(info);

	task_info_outcome(info, outcome);
	const size_t len = strlen(outcome);
	if (info->ended && info->orphans_killed)
		snprintf(outcome + len, sizeof outcome - len, "%sorphaned processes killed", len ? ", " : "");
	where_column(info, outcome, line, last, sizeof last);
	snprintf(attempt, sizeof attempt, "%d", info->attempt);
	snprintf(priority, sizeof priority, "%d", info->priority);
	snprintf(code, sizeof code, "%d", info->exit_code);
	snprintf(number, sizeof number, "%d", info->signal);
	const char *const cells[COLUMNS] = { info->id, info->name, info->queue, task_info_state(info, state),
		info->attempt > 0 ? attempt : NULL,
		task_info_age(info->ended && info->ended_ms > 0 ? info->ended_ms : info->submitted_ms, age),
		run_time(info, clock), last, info->worker, *outcome ? outcome : NULL,
		info->priority >= 0 ? priority : NULL, task_info_time(info->submitted_ms, times[0]),
		task_info_time(start_time(info), times[1]), task_info_time(info->ended_ms, times[2]),
		info->ended && info->exit_code >= 0 ? code : NULL, info->signal > 0 ? number : NULL, info->fence,
		*line ? line : NULL, info->message };
	for (int i = 0; i < COLUMNS; i++)
		row->cells[i] = memory_string(cells[i]);
	row->color = task_info_color(info);
	free(line);
}

void
task_row_move(struct task_row *row, struct table *table)
{
	if (table) {
		table_row(table, (const char *const *)row->cells);
		table_color(table, 3, row->color);
	}
	for (int i = 0; i < COLUMNS; i++)
		free(row->cells[i]);
	memset(row, 0, sizeof *row);
}

void
task_info_row(struct table *table, const struct zkq_info *info)
{
	struct task_row row;

	task_row_format(&row, info);
	task_row_move(&row, table);
}
