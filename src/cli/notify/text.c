/* SPDX-License-Identifier: Apache-2.0 */
/*
 * text.c: formats the subject and the body of a notification.
 */
#include "config.h"

#include "cli/notify/text.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "cli/common/task_view.h"
#include "core/util/alloc.h"

#define LINE_BYTES 400 /* SMTP allows 998 */
/* A message must be readable at a glance, and chat servers reject long ones. */
#define OUTPUT_LINES 20
#define DIGEST_OUTPUT_LINES 3
#define DIGEST_GROUPS 10
#define DIGEST_EXAMPLES 5

static char *
sanitize(const char *text, size_t len)
{
	char line[LINE_BYTES];

	terminal_safe(text, len, line, sizeof line);
	return xstrdup(line);
}

/* Prints one line, whatever the arguments contain. */
static void __attribute__((format(printf, 2, 3))) print_line(FILE *out, const char *format, ...)
{
	va_list list;

	va_start(list, format);
	char *text = xvasprintf(format, list), *line = sanitize(text, strlen(text));
	va_end(list);
	fprintf(out, "%s\n", line);
	free(line);
	free(text);
}

static const char *
name_of(const json_t *event)
{
	return get_string_or(event, "schedule", get_string_or(event, "name", get_string_or(event, "id", "-")));
}

/* Returns what has happened, such as "failed: exit 2". A digest groups the events that have the same text. */
static char *
describe_event(const json_t *event)
{
	const char *state = get_string_or(event, "state", "ended");
	char outcome[TASK_TEXT_SIZE];

	if (has_string(event, "event", "missed"))
		return xasprintf("missed its scheduled time: %s", get_string_or(event, "reason", "unknown reason"));
	if (has_string(event, "event", "recovered"))
		return xstrdup("has recovered");
	if (has_string(event, "event", "test"))
		return xstrdup("notification: delivery works");
	if (strcmp(state, "timeout") == 0)
		return xstrdup("exceeded its time limit");
	task_outcome(event, outcome);
	return xasprintf("%s%s%s", strcmp(state, "dead") == 0 ? "failed (dead letter)" : state, *outcome ? ": " : "",
	    outcome);
}

/* Returns the number of events, including those that the digest omits. */
static long long
count_events(const json_t *events)
{
	const json_t *last = json_array_get(events, json_array_size(events) - 1);
	const int64_t omitted = has_string(last, "event", "omitted") ? get_count(last, "count") : -1;

	return (long long)json_array_size(events) + (omitted >= 0 && omitted < INT64_MAX / 2 ? omitted - 1 : 0);
}

static bool
is_digest(const json_t *events)
{
	return json_array_size(events) > 1 || has_string(json_array_get(events, 0), "event", "omitted");
}

char *
notification_subject(const json_t *events)
{
	const json_t *first = json_array_get(events, 0);
	char *what = describe_event(first);
	char *text = is_digest(events) ? xasprintf("zkq: %lld notifications from queue %s", count_events(events),
					     get_string_or(first, "queue", "-"))
				       : xasprintf("zkq: %s %s", name_of(first), what);
	char *subject = sanitize(text, strlen(text));

	free(text);
	free(what);
	return subject;
}

static void
print_output(FILE *out, const char *heading, const json_t *event, int lines)
{
	size_t len;
	char *tail = get_bytes(event, "tail", &len);

	while (len > 0 && tail[len - 1] == '\n')
		len--;
	size_t start = len;
	while (start > 0 && (tail[start - 1] != '\n' || --lines > 0))
		start--;
	if (len > 0)
		fputs(heading, out);
	for (size_t end; start < len; start = end + 1) {
		for (end = start; end < len && tail[end] != '\n'; end++)
			if (tail[end] == '\t' || tail[end] == '\r' || !tail[end])
				tail[end] = ' ';
		print_line(out, "  %.*s", (int)(end - start), tail + start);
	}
	free(tail);
}

static void
print_next_steps(FILE *out, const json_t *event)
{
	const char *id = get_string(event, "id"), *queue = get_string_or(event, "queue", "default");

	if (id && has_string(event, "state", "expired") && !get_string(event, "worker")) {
		fputs("The task never started. Probably the suitable workers were down or busy,\n"
		      "no worker meets its requirements (such as --where), or its queue was paused.\n\n",
		    out);
		print_line(out, "Requirements: zkq show %s", id);
		print_line(out, "Workers:      zkq worker list --all -o name,state,queues,labels");
	} else if (id && !(get_string(event, "stdout_file") && get_string(event, "stderr_file"))) {
		print_line(out, "Full output:  zkq logs %s", id);
	}
	if (id && task_has_failed(event))
		print_line(out, "Run it again: zkq retry %s", id);
	if (!get_string(event, "schedule"))
		return;
	print_line(out, "Recent runs:  zkq status -Q %s --schedule %s", queue, name_of(event));
	print_line(out, "Schedule:     zkq cron show -Q %s %s", queue, name_of(event));
}

static void
print_event(FILE *out, const json_t *event)
{
	static const char *const rows[][2] = { { "Task", "id" }, { "Queue", "queue" }, { "Schedule", "schedule" },
		{ "Scheduled", "scheduled_time" }, { "Command", "command" }, { "Submitter", "submitter" },
		{ "Worker", "worker" }, { "Started", "started" }, { "Ended", "ended" }, { "Message", "message" },
		{ "Stdout", "stdout_file" }, { "Stderr", "stderr_file" } };
	char *what = describe_event(event);

	print_line(out, "%s %s", name_of(event), what);
	fputc('\n', out);
	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
		if (get_string(event, rows[i][1]))
			print_line(out, "%-11s%s", rows[i][0], get_string(event, rows[i][1]));
	if (get_int(event, "attempt", 0) > 1)
		print_line(out, "Attempts   %lld", get_count(event, "attempt"));
	if (get_count(event, "missed") > 0)
		print_line(out, "Missed     %lld", get_count(event, "missed"));
	print_output(out, "\nLast lines of output:\n", event, OUTPUT_LINES);
	fputc('\n', out);
	print_next_steps(out, event);
	free(what);
}

/* Returns an object whose keys are the texts of describe_event(), and whose values are arrays of events. */
static json_t *
group_events(const json_t *events)
{
	json_t *groups = json_object();

	EACH_ITEM (event, events) {
		char *text = describe_event(event), *what = sanitize(text, strlen(text)); /* a key must be UTF-8 */

		if (!has_string(event, "event", "omitted"))
			json_array_append(json_object_get(groups, what) ? json_object_get(groups, what)
									: put_value(groups, what, json_array()),
			    event);
		free(what);
		free(text);
	}
	return groups;
}

static void
print_digest(FILE *out, const json_t *events)
{
	json_t *groups = group_events(events), *group;
	long long left = count_events(events);
	const char *what;
	int printed = 0;

	json_object_foreach (groups, what, group) {
		const size_t count = json_array_size(group);

		if (printed++ == DIGEST_GROUPS)
			break;
		print_line(out, "%zu x %s", count, what);
		for (size_t i = 0; i < count && i < DIGEST_EXAMPLES; i++) {
			const json_t *event = json_array_get(group, i);
			const char *file = get_string_or(event, "stderr_file", get_string_or(event, "stdout_file", ""));

			print_line(out, "  %s  %s  %s%s%s", name_of(event), get_string_or(event, "id", ""),
			    get_string_or(event, "worker", ""), *file ? "  " : "", file);
		}
		if (count > DIGEST_EXAMPLES)
			print_line(out, "  and %zu more", count - DIGEST_EXAMPLES);
		print_output(out, "Last lines of output of the first:\n", json_array_get(group, 0),
		    DIGEST_OUTPUT_LINES);
		fputc('\n', out);
		left -= (long long)count;
	}
	if (left > 0)
		fprintf(out, "%lld more are not listed.\n\n", left);
	print_line(out, "All failures: zkq status --failed -Q %s",
	    get_string_or(json_array_get(events, 0), "queue", "default"));
	json_decref(groups);
}

char *
notification_body(const json_t *events)
{
	char *text;
	size_t len;
	FILE *out = xcheck(open_memstream(&text, &len));

	if (is_digest(events))
		print_digest(out, events);
	else
		print_event(out, json_array_get(events, 0));
	fclose(out);
	return xcheck(text);
}
