/* SPDX-License-Identifier: Apache-2.0 */
/*
 * text.c: formats the subject and the body of a notification.
 *
 * Events are not trusted: any member may be missing or have another type, and all their text passes through sanitize().
 * Several events make a digest, whose last event may be "omitted", with the number of those that were left out.
 */
#include "config.h"

#include "cli/notify/text.h"

#include <assert.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/words.h"
#include "cli/common/task_view.h"
#include "core/util/alloc.h"

#define LINE_BYTES 400 /* SMTP allows 998 */
/* A message must be readable at a glance, and chat servers reject long ones. */
#define OUTPUT_LINES 20
#define DIGEST_OUTPUT_LINES 3
#define DIGEST_EXAMPLES 20 /* for each error; further tasks are listed only if they have a new name */
/* Mattermost splits a text of more than 16,383 characters into posts, of which only the first is in a code block. */
#define CHAT_BYTES 14000

struct labelled_member {
	const char *label, *key;
};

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
	char *text = xvasprintf(format, list);
	char *line = sanitize(text, strlen(text));
	va_end(list);
	print_format(out, "%s\n", line);
	free(line);
	free(text);
}

/* The run of a schedule is named after that schedule, unless its own name also has the values of its parameters. */
static const char *
name_of(const json_t *event)
{
	const char *schedule = get_string(event, "schedule");
	const char *name = get_string_or(event, "name", get_string_or(event, "id", "-"));
	const bool has_values = schedule && has_prefix(name, schedule) && strchr(name, '=');

	return schedule && !has_values ? schedule : name;
}

/* Returns the object that has the exit status and the output: the first failed member of a job, or the event itself. */
static const json_t *
find_cause(const json_t *event)
{
	const json_t *member = json_array_get(json_object_get(event, "failed_members"), 0);

	return member ? member : event;
}

static char *
describe_recovery(const json_t *event)
{
	const char *scope = get_count(event, "variant") ? " for the variables and arguments of this run" : "";
	const long long failures = get_count(event, "other_failures");
	const long long gaps = get_count(event, "gaps");

	if (failures > 0)
		return xasprintf("has recovered%s, but has %lld failure%s with other variables or arguments", scope,
		    failures, plural(failures));
	if (gaps > 0)
		return xasprintf("has recovered%s, but has %lld gap%s", scope, gaps, plural(gaps));
	return xasprintf("has recovered%s", scope);
}

/* Returns what has happened, such as "failed: exit 2". */
static char *
describe_event(const json_t *event)
{
	const char *state = get_string_or(event, "state", "ended");
	char outcome[TASK_TEXT_SIZE];

	if (has_string(event, "event", "missed"))
		return xasprintf("missed its scheduled time: %s", get_string_or(event, "reason", "unknown reason"));
	if (has_string(event, "event", "recovered"))
		return describe_recovery(event);
	if (has_string(event, "event", "test"))
		return xstrdup("notification: delivery works");
	if (find_cause(event) != event && strcmp(state, "cancelled") == 0)
		return xstrdup("failed, and was cancelled");
	if (strcmp(state, "timeout") == 0)
		return xstrdup("exceeded its time limit");
	task_outcome(event, outcome);
	return xasprintf("%s%s%s", state, *outcome ? ": " : "", outcome);
}

/* Returns a sentence such as "backup failed: exit 2", with the stage and the scheduled time if there are any. */
static char *
format_title(const json_t *event)
{
	if (has_string(event, "event", "problem"))
		return xstrdup(get_string_or(event, "title", "-"));

	char date[32];
	const char *stage = get_string(find_cause(event), "member_name");
	const char *time = task_format_date(event, date);
	char *what = describe_event(event);
	char *title;
	size_t len;
	FILE *out = xcheck(open_memstream(&title, &len));

	print_format(out, "%s %s", name_of(event), what);
	if (stage)
		print_format(out, "; stage %s", stage);
	if (get_string(event, "given_up_members"))
		print_format(out, "; given up: %s", get_string(event, "given_up_members"));
	if (time)
		print_format(out, "; scheduled for %s", time);
	fclose(out);
	free(what);
	return xcheck(title);
}

/* Returns the number of events, including those that the digest omits. */
static long long
count_events(const json_t *events)
{
	const size_t size = json_array_size(events);
	const json_t *last = json_array_get(events, size - 1);
	const long long omitted = get_count(last, "count");
	const bool is_plausible = omitted >= 0 && omitted < INT64_MAX / 2;

	if (has_string(last, "event", "omitted") && is_plausible)
		return (long long)size - 1 + omitted;
	return (long long)size;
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
	char *text;

	if (is_digest(events)) {
		text = xasprintf("zkq: %lld notifications from queue %s", count_events(events),
		    get_string_or(first, "queue", "-"));
	} else {
		char *title = format_title(first);

		text = xasprintf("zkq: %s", title);
		free(title);
	}

	char *subject = sanitize(text, strlen(text));
	free(text);
	return subject;
}

/* Returns the offset of the last count lines in a text of len bytes that has no final newline. */
static size_t
find_last_lines(const char *text, size_t len, int count)
{
	assert(count > 0);
	for (size_t start = len; start > 0; start--) {
		if (text[start - 1] == '\n')
			count--;
		if (count == 0)
			return start;
	}
	return 0;
}

static void
print_output(FILE *out, const char *heading, const json_t *event, int lines)
{
	size_t len;
	char *tail = get_bytes(event, "tail", &len);

	while (len > 0 && tail[len - 1] == '\n')
		len--;
	if (len > 0)
		print_format(out, "%s", heading);

	size_t start = find_last_lines(tail, len, lines);
	while (start < len) {
		size_t end;

		for (end = start; end < len && tail[end] != '\n'; end++)
			if (tail[end] == '\t' || tail[end] == '\r' || !tail[end])
				tail[end] = ' ';
		print_line(out, "  %.*s", (int)(end - start), tail + start);
		start = end + 1;
	}
	free(tail);
}

/* Prints one line with the facts that identify a task and its failure. */
static void
print_summary(FILE *out, const json_t *event)
{
	static const struct labelled_member parts[] = { { "stage ", "member_name" }, { "item ", "item" },
		{ "of ", "hook_of" }, { "on ", "worker" }, { "", "stderr_file" }, { "", "detail" } };
	const json_t *cause = find_cause(event);
	char *text;
	size_t len;
	FILE *line = xcheck(open_memstream(&text, &len));

	print_format(line, "  %s  %s", name_of(event), get_string_or(event, "id", ""));
	for (size_t i = 0; i < sizeof parts / sizeof *parts; i++)
		if (get_string(cause, parts[i].key))
			print_format(line, "  %s%s", parts[i].label, get_string(cause, parts[i].key));
	if (get_string(event, "given_up_members"))
		print_format(line, "  given up: %s", get_string(event, "given_up_members"));
	if (!get_string(cause, "stderr_file") && get_string(cause, "stdout_file"))
		print_format(line, "  %s", get_string(cause, "stdout_file"));
	if (get_count(cause, "exit"))
		print_format(line, "  exit %lld", get_count(cause, "exit"));
	if (get_string(cause, "error_line"))
		print_format(line, "  %s", get_string(cause, "error_line"));
	fclose(line);
	print_line(out, "%s", (char *)xcheck(text));
	free(text);
}

/* Returns a member for use in a proposed command. A worker writes the events, and no real id or name needs quotes. */
static const char *
get_word(const json_t *event, const char *key, const char *absent)
{
	const char *word = get_string(event, key);

	return word && shell_is_plain(word) ? word : absent;
}

/* Returns the new URL of the page that shows the events. */
static char *
format_link(const json_t *events, const char *url)
{
	const json_t *event = is_digest(events) ? NULL : json_array_get(events, 0);
	const char *id = get_word(event, "id", NULL);
	int len = (int)strlen(url);

	assert(len > 0);
	if (url[len - 1] == '/')
		len--;
	if (id)
		return xasprintf("%.*s/task/%s", len, url, id);
	return xasprintf("%.*s/%s", len, url, get_string(event, "schedule") ? "schedules" : "");
}

static void
print_logs_command(FILE *out, const json_t *event, const char *id)
{
	const json_t *cause = find_cause(event);
	const char *name = get_string(cause, "member_name");
	char *operand;

	if (cause != event && name)
		operand = xasprintf("%s/%s", id, name);
	else
		operand = xstrdup(get_word(cause, "id", id));

	char *quoted = shell_quote(operand);

	print_line(out, "Full output:  zkq logs %s", quoted);
	free(quoted);
	free(operand);
}

static void
print_remedy(FILE *out, const json_t *event, const char *id)
{
	const json_t *cause = find_cause(event);
	const bool has_failure = task_has_failed(event) || cause != event;

	if (has_string(event, "code", "ScheduleOverdue"))
		print_line(out, "Stop the run: zkq cancel %s", id);

	if (has_string(event, "event", "failing"))
		print_line(out, "Progress:     zkq show %s", id);
	else if (has_failure && has_string(cause, "reason_code", "InputLost"))
		print_line(out, "Next step:    zkq explain %s", id);
	else if (has_failure)
		print_line(out, "Run it again: zkq retry %s", id);
}

static void
print_next_steps(FILE *out, const json_t *event)
{
	const char *id = get_word(event, "id", NULL);
	const char *queue = get_word(event, "queue", "default");
	const char *schedule = get_word(event, "schedule", NULL);

	if (id && has_string(event, "state", "expired") && !get_string(event, "worker")) {
		print_format(out,
		    "The task never started. Probably the suitable workers were down or busy,\n"
		    "no worker meets its requirements (such as --where), or its queue was paused.\n\n");
		print_line(out, "Requirements: zkq show %s", id);
		print_line(out, "Workers:      zkq worker list --all -o name,state,queues,labels");
	} else if (has_string(event, "event", "problem") && !get_string(event, "worker")) {
		if (id)
			print_line(out, "Diagnosis:    zkq explain %s", id);
		else
			print_line(out, "Diagnosis:    zkq status -Q %s", queue);
	} else if (id && !(get_string(event, "stdout_file") && get_string(event, "stderr_file"))) {
		print_logs_command(out, event, id);
	}

	if (id)
		print_remedy(out, event, id);
	if (!schedule)
		return;
	if (has_string(event, "event", "missed") && has_string(event, "reason_code", "Overrun")) {
		print_line(out, "Run it:       zkq cron run -Q %s --date %s %s", queue,
		    get_word(event, "scheduled_time", "WHEN"), schedule);
		print_line(out, "Never report: zkq cron set -Q %s --overlap=skip %s", queue, schedule);
	}
	print_line(out, "Recent runs:  zkq status -Q %s --schedule %s", queue, schedule);
	print_line(out, "Schedule:     zkq cron show -Q %s %s", queue, schedule);
}

static void
print_event(FILE *out, const json_t *event)
{
	static const struct labelled_member rows[] = { { "Problem", "detail" }, { "Error", "error_line" },
		{ "Task", "id" }, { "About", "description" }, { "Stage", "member_name" }, { "Item", "item" },
		{ "Hook of", "hook_of" }, { "Queue", "queue" }, { "Schedule", "schedule" }, { "Date", "date" },
		{ "Command", "command" }, { "Submitter", "submitter" }, { "Worker", "worker" },
		{ "Started", "started" }, { "Ended", "ended" }, { "Message", "message" }, { "Stdout", "stdout_file" },
		{ "Stderr", "stderr_file" } };
	char *what = format_title(event);

	print_line(out, "%s", what);
	fputc('\n', out);
	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
		if (get_string(event, rows[i].key))
			print_line(out, "%-11s%s", rows[i].label, get_string(event, rows[i].key));
	if (get_int(event, "attempt", 0) > 1)
		print_line(out, "Attempts   %lld", get_count(event, "attempt"));
	if (get_count(event, "missed") > 0)
		print_line(out, "Missed     %lld", get_count(event, "missed"));
	if (get_count(event, "gaps") > 0)
		print_line(out, "Gaps       %lld (times that have not succeeded; 'zkq cron show' lists them)",
		    get_count(event, "gaps"));
	if (has_string(event, "event", "problem") && get_count(event, "exit"))
		print_line(out, "Exit code  %lld", get_count(event, "exit"));
	if (json_object_get(event, "left_files"))
		print_line(out, "Warning    a task left files that it did not return; 'zkq show %s' has the details",
		    get_string_or(event, "id", "ID"));
	if (find_cause(event) != event)
		print_format(out, "\nFirst failed tasks:\n");

	EACH_ITEM (member, json_object_get(event, "failed_members"))
		print_summary(out, member);
	print_output(out, "\nLast lines of output:\n", find_cause(event), OUTPUT_LINES);
	fputc('\n', out);
	print_next_steps(out, event);
	free(what);
}

/* Returns whether the event begins or ends a problem. The order of such events matters, so they are not grouped. */
static bool
changes_state(const json_t *event)
{
	return get_string(event, "schedule") || get_string(event, "code");
}

/* Returns an object whose values are arrays of the events that have the same description and cause. */
static json_t *
group_events(const json_t *events)
{
	json_t *groups = json_object();

	EACH_ITEM (event, events) {
		char *what = describe_event(event);
		char *text = xasprintf("%s %s", get_string_or(find_cause(event), "error_hash", ""), what);
		char *key = sanitize(text, strlen(text)); /* a key must be UTF-8 */

		if (!has_string(event, "event", "omitted") && !changes_state(event))
			json_array_append(ensure_array(groups, key), event);
		free(key);
		free(text);
		free(what);
	}
	return groups;
}

static void
print_group(FILE *out, const json_t *group)
{
	char *what = describe_event(json_array_get(group, 0));
	json_auto_t *names = json_object();
	size_t printed = 0;

	print_line(out, "%zu x %s", json_array_size(group), what);
	free(what);
	EACH_ITEM (event, group) {
		if (printed >= DIGEST_EXAMPLES && json_object_get(names, name_of(event)))
			continue;
		put_value(names, name_of(event), json_true());
		print_summary(out, event);
		printed++;
	}

	if (printed < json_array_size(group))
		print_line(out, "  and %zu more with these names", json_array_size(group) - printed);
	print_output(out, "Last lines of output of the first:\n", find_cause(json_array_get(group, 0)),
	    DIGEST_OUTPUT_LINES);
	fputc('\n', out);
}

static void
print_digest(FILE *out, const json_t *events)
{
	json_t *groups = group_events(events);
	json_t *group;
	long long left = count_events(events);
	const char *key;

	EACH_ITEM (event, events) {
		if (!changes_state(event))
			continue;

		char *title = format_title(event);

		print_line(out, "%s", title);
		print_summary(out, event);
		fputc('\n', out);
		free(title);
		left--;
	}

	json_object_foreach (groups, key, group) {
		print_group(out, group);
		left -= (long long)json_array_size(group);
	}

	if (left > 0)
		print_format(out, "%lld more tasks have failed.\n\n", left);
	print_line(out, "All failures: zkq status --failed -Q %s",
	    get_word(json_array_get(events, 0), "queue", "default"));
	json_decref(groups);
}

char *
notification_body(const json_t *events, const char *console_url)
{
	char *text;
	size_t len;
	FILE *out = xcheck(open_memstream(&text, &len));

	if (is_digest(events))
		print_digest(out, events);
	else
		print_event(out, json_array_get(events, 0));
	if (console_url && *console_url) {
		char *link = format_link(events, console_url);

		print_line(out, "Console:      %s", link);
		free(link);
	}
	fclose(out);
	return xcheck(text);
}

/*
 * Returns what stands for a character in chat text, or NULL if the character is harmless. Slack and Mattermost find
 * links and mentions between angle brackets even in code. They have no escape in common: Mattermost would show "&lt;".
 */
static const char *
find_substitute(char character)
{
	switch (character) {
	case '`':
		return "'";
	case '<':
		return "\uff1c";
	case '>':
		return "\uff1e";
	case '&':
		return "\uff06";
	default:
		return NULL;
	}
}

/* Prints text for use in a code span or block. Omits the lines that would begin after CHAT_BYTES of output. */
static void
print_as_code(FILE *out, const char *text)
{
	for (const char *at = text; *at; at++) {
		const char *substitute = find_substitute(*at);

		if (substitute)
			print_format(out, "%s", substitute);
		else
			fputc(*at, out);
		if (*at == '\n' && at[1] && ftell(out) > CHAT_BYTES) {
			print_format(out, "...\n");
			return;
		}
	}
}

char *
notification_chat_text(const json_t *events, const char *console_url)
{
	char *subject = notification_subject(events);
	char *body = notification_body(events, NULL);
	char *text;
	size_t len;
	FILE *out = xcheck(open_memstream(&text, &len));

	print_format(out, "`");
	print_as_code(out, subject);
	print_format(out, "`\n```\n");
	print_as_code(out, body);
	print_format(out, "```\n");
	if (console_url && *console_url) {
		char *link = format_link(events, console_url);

		print_line(out, "<%s>", link);
		free(link);
	}
	fclose(out);
	free(body);
	free(subject);
	return xcheck(text);
}
