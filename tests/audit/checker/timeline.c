/* SPDX-License-Identifier: Apache-2.0 */
/*
 * timeline.c: collects and prints the events of one task; see timeline.h.
 */
#include "config.h"

#include "tests/audit/checker/timeline.h"

#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/duration.h"
#include "base/members.h"
#include "base/terminal.h"
#include "base/timestamp.h"
#include "core/util/alloc.h"
#include "core/util/keywords.h"
#include "tests/audit/checker/record.h"
#include "tests/audit/checker/session.h"
#include "tests/audit/checker/task.h"

#define NAMED_MAX 5 /* ids listed in the error about an ambiguous prefix */

/* ---- collecting events ---- */

static bool
is_wanted(const struct audit *audit, const struct task *task)
{
	const char *wanted = audit->options.timeline ? audit->options.timeline->wanted : NULL;

	return wanted &&
	    strncmp(strchr(wanted, '.') ? audit_task_id(task) : task->key.token, wanted, strlen(wanted)) == 0;
}

void
timeline_add(const struct step *step, const struct task *task, const char *format, ...)
{
	struct timeline *timeline = step->audit->options.timeline;
	char who[128];
	va_list list;

	if (!is_wanted(step->audit, task))
		return;
	if ((timeline->count & (timeline->count - 1)) == 0)
		timeline->lines = xreallocarray(timeline->lines, timeline->count ? (size_t)timeline->count * 2 : 1,
		    sizeof *timeline->lines);
	va_start(list, format);
	timeline->lines[timeline->count++] = (struct timeline_entry){ .id = xstrdup(audit_task_id(task)),
		.text = xvasprintf(format, list),
		.who = xstrdup(session_name(step->session, who)),
		.server = timeline->server,
		.zxid = step->txn->zxid,
		.wall_ms = step->txn->wall_ms,
		.session = step->txn->session };
	va_end(list);
}

/*
 * Returns a suffix such as ": no such file, exit 3", which the caller frees. If the record's reason is missing or only
 * repeats preceding, the text that the suffix follows, then otherwise is used as the reason.
 */
static char *
describe_end(const json_t *record, const char *preceding, const char *otherwise)
{
	static const char *const names[NSIG] = { SIGNAL_KEYWORDS(KEYWORD_AT) };
	const char *reason = json_string_value(json_object_get(record, "reason"));
	const int code = (int)json_integer_value(json_object_get(record, "exit"));
	const int signal = (int)json_integer_value(json_object_get(record, "signal"));
	char end[32] = "";

	if (!reason || !*reason || strcmp(reason, preceding) == 0)
		reason = otherwise;
	if (signal > 0 && signal < NSIG && names[signal])
		snprintf(end, sizeof end, ", signal %s", names[signal]);
	else if (signal || code)
		snprintf(end, sizeof end, signal ? ", signal %d" : ", exit %d", signal ? signal : code);
	return xasprintf("%s%s%s", *reason ? ": " : "", reason, end);
}

static const char *
describe_attempt(const char *state)
{
	static const char *const words[][2] = { { "failed", "failed" }, { "timeout", "reached its time limit" },
		{ "returned", "was stopped and returned" }, { "lost", "counts as lost" },
		{ "done", "ended and is restarted" } };

	for (size_t i = 0; i < sizeof words / sizeof words[0]; i++)
		if (strcmp(words[i][0], state) == 0)
			return words[i][1];
	return "ended";
}

void
timeline_attempt(struct step *step, const struct task *task, const struct node *claim, const struct node *record,
    const char *otherwise)
{
	char state[20] = "", delay[DURATION_SIZE];

	if (!is_wanted(step->audit, task))
		return;
	const json_t *retry = record ? record_read(step->audit, &step->txn->changes[record - step->nodes]) : NULL;
	const json_t *attempts = json_object_get(retry, "attempts");
	const json_t *last = json_array_get(attempts, json_array_size(attempts) - 1);
	if (json_integer_value(json_object_get(last, "attempt")) != claim->run) {
		timeline_add(step, task, "%s%s", otherwise, record ? ", after it had started" : "");
		return;
	}
	record_string(last, "state", state, sizeof state);
	const int64_t delay_ms = (int64_t)(json_number_value(json_object_get(retry, "delay")) * 1000 + 0.5);
	const bool lost = strcmp(state, "lost") == 0;
	char *end = describe_end(last, lost ? "worker lost" : state, "");
	timeline_add(step, task, "%s%sattempt %u %s%s%s%s%s", lost ? otherwise : "", lost ? ": " : "", claim->run,
	    describe_attempt(state), end, delay_ms > 0 ? ", waits " : "",
	    delay_ms > 0 ? duration_exact(delay_ms, delay) : "",
	    json_is_true(json_object_get(retry, "suspect")) ? "; suspected of crashing its worker, so it will run alone"
							    : "");
	free(end);
}

void
timeline_end(struct step *step, const struct task *task, const struct change *change, bool dead)
{
	const char *state = task->state[0] ? task->state : "no state";

	if (!is_wanted(step->audit, task))
		return;
	char *end = describe_end(record_read(step->audit, change), state, dead ? state : "");
	timeline_add(step, task, "%s%s%s", dead ? "dead letter" : "ended: ", dead ? "" : state, end);
	free(end);
}

void
timeline_discarded(struct step *step, const struct task *task, const struct change *change)
{
	const json_t *record = record_read(step->audit, change);
	const char *code = json_string_value(json_object_get(record, "reason_code"));
	const char *reason = json_string_value(json_object_get(record, "reason"));

	if (reason && code && strcmp(code, "Retried") == 0)
		timeline_add(step, task, "dead letter %s", reason);
	else if (reason && strcmp(reason, "discarded") != 0)
		timeline_add(step, task, "dead letter discarded: %s", reason);
	else
		timeline_add(step, task, "dead letter discarded");
}

/* ---- selection and output ---- */

void
timeline_free(struct timeline *timeline)
{
	for (int i = 0; i < timeline->count; i++) {
		free(timeline->lines[i].id);
		free(timeline->lines[i].who);
		free(timeline->lines[i].text);
	}
	free(timeline->lines);
}

static bool
is_complete(const char *id, const char *wanted)
{
	return strcmp(strchr(wanted, '.') ? id : strrchr(id, '.') + 1, wanted) == 0;
}

static bool
is_first(const struct timeline *timeline, int index)
{
	for (int i = 0; i < index; i++)
		if (strcmp(timeline->lines[i].id, timeline->lines[index].id) == 0)
			return false;
	return true;
}

int
timeline_choose(struct timeline *timeline, char names[TIMELINE_NAMES_MAX])
{
	const char *wanted = timeline->wanted;
	int total = 0, most = 0;
	size_t len = 0;

	for (int i = 0; i < timeline->count && !(total == 1 && is_complete(timeline->id, wanted)); i++) {
		if (is_complete(timeline->lines[i].id, wanted))
			total = 0;
		else if (!is_first(timeline, i))
			continue;
		timeline->id = timeline->lines[i].id;
		if (total++ < NAMED_MAX)
			len += (size_t)snprintf(names + len, TIMELINE_NAMES_MAX - len, "%s%s", len ? ", " : "",
			    timeline->id);
	}
	if (total > NAMED_MAX)
		snprintf(names + len, TIMELINE_NAMES_MAX - len, " ...");
	for (int server = 0; server <= timeline->server && total == 1; server++) {
		int count = 0;

		for (int i = 0; i < timeline->count; i++)
			count +=
			    timeline->lines[i].server == server && strcmp(timeline->lines[i].id, timeline->id) == 0;
		if (count > most) {
			most = count;
			timeline->best_server = server;
		}
	}
	return total;
}

static bool
is_reported(const struct timeline *timeline, const struct timeline_entry *line)
{
	return line->server == timeline->best_server && strcmp(line->id, timeline->id) == 0;
}

void
timeline_print(const struct timeline *timeline, bool utc)
{
	char when[32];

	if (strcmp(timeline->id, timeline->wanted) != 0)
		printf("%s\n", timeline->id);
	for (int i = 0; i < timeline->count; i++) {
		const struct timeline_entry *line = &timeline->lines[i];

		if (!is_reported(timeline, line))
			continue;
		printf("%s  0x%llx  session 0x%llx, ", timestamp_format(line->wall_ms, utc, when),
		    (unsigned long long)line->zxid, (unsigned long long)line->session);
		terminal_write(stdout, line->who, strlen(line->who), false);
		fputs(": ", stdout);
		terminal_write(stdout, line->text, strlen(line->text), false);
		putchar('\n');
	}
}

void
timeline_json(const struct timeline *timeline, json_t *json)
{
	put_string_or_null(json, "task", timeline->id);
	json_t *entries = put_value(json, "story", json_array());
	for (int i = 0; i < timeline->count; i++) {
		const struct timeline_entry *line = &timeline->lines[i];

		if (!is_reported(timeline, line))
			continue;
		json_t *item = add_value(entries, json_object());
		put_time(item, "at", line->wall_ms);
		put_format(item, "zxid", "0x%llx", (unsigned long long)line->zxid);
		put_format(item, "session", "0x%llx", (unsigned long long)line->session);
		put_string_or_null(item, "who", line->who);
		put_string_or_null(item, "text", line->text);
	}
}
