/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_hook.c: JSON for hook records and hook tasks.
 */
#include <jansson.h>
#include <string.h>

#include "codec/hash.h"
#include "codec/json.h"
#include "codec/json_fields.h"
#include "codec/path.h"

/* The class of every hook task; must equal the result of class_text_of() for one. */
static const char hook_class_text[] =
    "{\"v\":1,\"mode\":\"exclusive\",\"on_lost\":\"requeue\",\"crash_limit\":5,\"hook\":true}";

/* ---- hook records ---- */

static void
write_actions(struct text *text, const void *record)
{
	const struct rec_hook *hook = record;

	if (hook->command_count)
		text_strings(text, "commands", hook->commands, hook->command_count);
	if (hook->target_count)
		text_strings(text, "notify", hook->targets, hook->target_count);
}

static void
read_actions(struct reader *reader, void *record)
{
	struct rec_hook *hook = record;

	/* Leave room for the hooks of the queue. */
	const int targets_max = hook->queue_targets ? NOTIFY_MAX : HOOK_TARGETS_MAX;

	hook->command_count = read_hook_list(reader, "commands", hook->commands, HOOK_COMMANDS_MAX / 2, hook_command_ok,
	    HOOK_COMMAND_PHRASE);
	hook->target_count =
	    read_hook_list(reader, "notify", hook->targets, targets_max, notify_target_ok, NOTIFY_TARGET_PHRASE);
	hook->class_text = hook_class_text;
	hook->class_hash = text_hash(hook_class_text, strlen(hook_class_text));
}

static void
write_ended(struct text *text, const struct rec_hook *hook)
{
	struct rec_result result = *hook->result;
	struct rec_job job = result.job ? *result.job : (struct rec_job){ 0 };

	/* Omit the bulky fields, because the event becomes the standard input of a task, whose size is limited. */
	job.data.part_count = job.has_members = 0;
	result.job = result.job ? &job : NULL;
	result.definition = result.definition ? result.definition : result.task;
	result.task = result.return_spec = result.schedule = NULL; /* the event already names the schedule */
	text_append(text, "{");
	text_string(text, "event", "ended");
	text_string(text, "queue", result.id.queue);
	text_string(text, "schedule", hook->schedule);
	fields_write(text, result_fields, &result);
	text_append(text, "}");
}

static void
write_missed(struct text *text, const struct missed_runs *missed)
{
	text_append(text, "{");
	text_string(text, "event", "missed");
	text_string(text, "queue", missed->queue);
	text_string(text, "schedule", missed->schedule);
	text_int(text, "missed", missed->count);
	text_time(text, "scheduled_time", missed->last.at_ms);
	text_string(text, "reason_code", no_task_code(missed->last.reason));
	text_string(text, "reason", missed->last.why);
	text_append(text, "}");
}

static void
write_events(struct text *text, const void *record)
{
	const struct rec_hook *hook = record;

	text_key(text, "events");
	text_append(text, "[");
	if (hook->result)
		write_ended(text, hook);
	if (hook->missed)
		write_missed(text, hook->missed);
	for (const char *line = hook->events, *end; line && (end = strchr(line, '\n')); line = end + 1) {
		text_raw(text, line, (size_t)(end - line));
		text_append(text, end[1] ? "," : "");
	}
	text_append(text, "]");
}

static const char *
format_line(struct arena *arena, const json_t *event)
{
	size_t len;

	return arena_printf(arena, "%s\n", jansson_format(arena, event, &len));
}

static void
read_events(struct reader *reader, void *record)
{
	struct rec_hook *hook = record;
	json_t *array = read_field(reader, "events"), *first = json_array_get(array, 0), *event;
	const char *id = json_string_value(json_object_get(first, "id"));
	const char *schedule = json_string_value(json_object_get(first, "schedule"));
	const char *name = json_string_value(json_object_get(first, "name"));
	struct text lines;
	size_t i;

	if (!id && !schedule) {
		reader_fail(reader, "events", "must be an array that begins with the event of a task or schedule");
		return;
	}
	text_open(&lines, reader->arena, 1);
	lines.len = 0;
	json_array_foreach (array, i, event)
		text_append(&lines, format_line(reader->arena, event));
	hook->events = lines.data;
	hook->event_count = (int)json_array_size(array);
	hook->subject = id ? arena_string(reader->arena, id) : arena_printf(reader->arena, "schedule %s", schedule);
	hook->name = name && task_name_ok(name) ? arena_string(reader->arena, name) : NULL;
	if (hook->state != STATE_DONE)
		return;
	jansson_set(first, "event", json_string("recovered"));
	hook->recovered = format_line(reader->arena, first);
}

const struct field hook_record_fields[] = { FIELD(rec_hook, "queue_commands", queue_commands),
	FIELD(rec_hook, "queue_notify", queue_targets), OWN(write_actions, read_actions),
	WORD(rec_hook, "state", state, task_state_word, STATES - 1, .least = STATE_DONE, .omit_default = true),
	FIELD(rec_hook, "schedule", schedule, .ok = worker_name_ok, .phrase = "must be the name of a schedule"),
	OWN(write_events, read_events), FIELD(rec_hook, "omitted", omitted, .most = INT64_MAX >> 20),
	FIELD(rec_hook, "sig", signature), END };

/* ---- hook tasks ---- */

const char *
encode_hook_task(struct arena *arena, const struct hook_task *task, size_t *len)
{
	const char *const shell[] = { "/bin/sh", "-c", task->command, NULL };
	const char *const notify[] = { "zkq", "notify", task->target, NULL };
	const struct task_spec spec = {
		.argv = task->target ? notify : shell,
		.name = task->target ? "notify" : "hook",
		.input = task->input,
		.input_len = strlen(task->input),
		.hook_of = task->subject,
		.hook_name = task->name,
		.hook_state = task->state,
		.time_limit_ms = task->target ? NOTIFY_TIME_LIMIT_MS : 0,
		.policy = { .retries = task->target ? NOTIFY_RETRIES : 0, .delay_ms = -1, .max_delay_ms = -1 },
		.priority = PRIORITY_MAX,
		.kill_grace_ms = -1,
		.pause_limit_ms = -1,
	};

	return task_encode(arena, &spec, len);
}
