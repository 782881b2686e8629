/* SPDX-License-Identifier: Apache-2.0 */
/*
 * row.c: the table of problems, and helpers that build rows.
 */
#include "config.h"

#include "lib/methods/view/row.h"

#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"

static const struct {
	const char *code, *level;
	const char *before, *after; /* the title, around the subject */
} problems[PROBLEMS] = {
	[PROBLEM_NO_LEADER] = { "NoLeader", "error", "No ", " is running" },
	[PROBLEM_NO_WORKER] = { "NoWorker", "error", "No ", " is running" },
	[PROBLEM_DOCTOR_ERROR] = { NULL, "error", "Problem with ", "" },
	[PROBLEM_ALWAYS_FAILS] = { "AlwaysFails", "error", "", " keeps failing" },
	[PROBLEM_SCHEDULE_INVALID] = { "ScheduleInvalid", "error", "Schedule ", " is invalid" },
	[PROBLEM_SCHEDULE_FAILED] = { "ScheduleFailed", "error", "The last run of ", " failed" },
	[PROBLEM_SCHEDULE_MISSED] = { "ScheduleMissed", "warning", "Schedule ", " missed a run" },
	[PROBLEM_NO_MATCH] = { "NoMatch", "warning", "No worker can run ", "" },
	[PROBLEM_QUEUE_UNSERVED] = { "QueueUnserved", "warning", "No worker takes tasks of queue ", "" },
	[PROBLEM_WORKER_LOST] = { "WorkerLost", "warning", "Worker ", " is lost" },
	[PROBLEM_WORKER_UNHEALTHY] = { "WorkerUnhealthy", "warning", "Worker ", " is unhealthy" },
	[PROBLEM_WORKER_FAILING] = { "WorkerFailing", "warning", "Tasks keep failing on worker ", "" },
	[PROBLEM_QUEUE_PAUSED] = { "QueuePaused", "warning", "Queue ", " is still paused" },
	[PROBLEM_SCHEDULE_PAUSED] = { "SchedulePaused", "warning", "Schedule ", " is still paused" },
	[PROBLEM_SCHEDULE_OVERDUE] = { "ScheduleOverdue", "warning", "Schedule ", " is overdue" },
	[PROBLEM_DEAD_LETTERS] = { "DeadLetters", "warning", "Queue ", " has dead letters" },
	[PROBLEM_WORKER_DOWN] = { "WorkerDown", "warning", "Worker ", " is down" },
	[PROBLEM_QUEUE_UNREADABLE] = { "QueueUnreadable", "warning", "Queue ", " cannot be read" },
	[PROBLEM_DOCTOR_WARNING] = { NULL, "warning", "Problem with ", "" },
};

void
put_command(json_t *row, const char *const *argv)
{
	json_t *command = put_value(row, "command", json_array());

	for (; *argv; argv++)
		add_string(command, *argv);
}

void
put_action(json_t *row, const char *method, json_t *request, int64_t count)
{
	json_t *action = put_value(row, "action", json_pack("{ss so}", "method", method, "request", request));

	if (count)
		put_int(action, "count", count);
}

struct ranked_row {
	json_t *row;
	int64_t rank;
	size_t index;
};

static int
compare_ranks(const void *a, const void *b)
{
	const struct ranked_row *one = a, *other = b;

	if (one->rank != other->rank)
		return one->rank > other->rank ? -1 : 1;
	return one->index < other->index ? -1 : 1;
}

void
sort_rows(json_t *rows, const char *key)
{
	const size_t count = json_array_size(rows);
	struct ranked_row *ranked = xcalloc(count + 1, sizeof *ranked);

	EACH_ITEM (row, rows)
		ranked[row_index] = (struct ranked_row){ json_incref(row), get_int(row, key, 0), row_index };
	qsort(ranked, count, sizeof *ranked, compare_ranks);
	for (size_t i = 0; i < count; i++)
		json_array_set_new(rows, i, ranked[i].row);
	free(ranked);
}

void
put_rows(json_t *reply, const char *key, json_t *rows, size_t max)
{
	const size_t more = json_array_size(rows) > max ? json_array_size(rows) - max : 0;
	char *more_key = xasprintf("%s_more", key);

	while (json_array_size(rows) > max)
		json_array_remove(rows, json_array_size(rows) - 1);
	put_value(reply, key, rows);
	put_int(reply, more_key, (int64_t)more);
	free(more_key);
}

json_t *
problem_new(enum problem problem, const char *kind, const char *subject, int64_t since_ms, const char *format, ...)
{
	json_t *row = json_object();
	va_list list;

	va_start(list, format);
	char *detail = xvasprintf(format, list);
	va_end(list);
	put_string(row, "code", problems[problem].code);
	put_string(row, "level", problems[problem].level);
	put_int(row, "severity", PROBLEMS - problem);
	put_string(row, "kind", kind);
	put_format(row, "subject", "%s", subject);
	put_format(row, "title", "%s%s%s", problems[problem].before, subject, problems[problem].after);
	put_format(row, "detail", "%s", detail);
	put_time(row, "since", since_ms);
	free(detail);
	return row;
}

const char *
describe_failure(struct arena *arena, const json_t *task, const char *line)
{
	const int64_t code = get_int(task, "exit", 0);

	if (!line)
		line = get_string(task, get_string(task, "error_line") ? "error_line" : "reason");
	if (!line)
		line = get_string(task, "state");
	return code && strncmp(line, "exit ", strlen("exit ")) != 0
	    ? arena_printf(arena, "exit %lld: %s", (long long)code, line)
	    : line;
}

const char *
describe_pause(struct arena *arena, const json_t *paused)
{
	const char *by = get_string(paused, "paused_by"), *reason = get_string(paused, "paused_reason");

	return arena_printf(arena, "Paused%s%s%s%s%s", by ? " by " : "", by ? by : "", reason ? " (" : "",
	    reason ? reason : "", reason ? ")" : "");
}

const char *
plural_s(int64_t count)
{
	return count == 1 ? "" : "s";
}
