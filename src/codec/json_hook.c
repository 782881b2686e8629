/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_hook.c: JSON for hook records and hook tasks.
 */
#include <jansson.h>
#include <string.h>

#include "codec/hash.h"
#include "codec/json.h"
#include "codec/json_fields.h"
#include "codec/json_given_up.h"
#include "codec/path.h"
#include "core/model/plan.h"
#include "core/model/problem.h"

#define BRIEF_VALUE_MAX 256  /* bytes of a field of a short event; longer ones are left out */
#define NOTIFY_EXIT_FINAL 65 /* the exit status of zkq notify if another attempt cannot succeed (EXIT_DATA) */
#define HOOK_CLASS_START "{\"v\":1,\"mode\":\"exclusive\",\"on_lost\":\"requeue\",\"crash_limit\":5,\"hook\":true"

/* class_text_of() gives neither, so no field of a submitted task can select these classes. */
static const char *const class_texts[HOOK_CLASSES] = {
	[HOOK_CLASS_COMMAND] = HOOK_CLASS_START "}",
	[HOOK_CLASS_NOTIFICATION] = HOOK_CLASS_START ",\"notification\":true}",
};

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
	for (int i = 0; i < HOOK_CLASSES; i++)
		hook->classes[i] =
		    (struct class_ref){ text_hash(class_texts[i], strlen(class_texts[i])), class_texts[i] };
}

/* entry is the JSON of a job's entry. */
static void
write_given_up(struct text *text, const char *entry)
{
	json_auto_t *parsed = json_read_parse(text->arena, entry, strlen(entry), NULL);
	const char *names = given_up_format_names(text->arena, parsed);

	if (!names)
		return;
	text_bool(text, "given_up", true);
	text_string(text, "given_up_members", names);
}

/* Omits the bulky fields, because the event becomes the standard input of a task, whose size is limited. */
static void
write_result(struct text *text, struct rec_result result)
{
	struct rec_job job = result.job ? *result.job : (struct rec_job){ 0 };
	struct task_spec spec;
	char hash[ERROR_HASH_SIZE];
	const char *why;

	job.data.part_count = job.has_members = 0;
	result.job = result.job ? &job : NULL;
	if (!result.job && result.task && task_decode(text->arena, result.task, strlen(result.task), &spec, &why)) {
		result.item = !spec.item && spec.has_index ? arena_printf(text->arena, "%d", spec.index) : spec.item;
		result.worker = result.worker ? result.worker : spec.when.on;
		text_string(text, "stage", spec.label);
		if (spec.label)
			text_string(text, "member_name",
			    spec.has_index ? arena_printf(text->arena, "%s[%d]", spec.label, spec.index) : spec.label);
	}
	if (result.job && result.task)
		write_given_up(text, result.task);
	result.definition = result.definition ? result.definition : result.task;
	result.task = result.return_spec = result.schedule = NULL; /* the event already names the schedule */
	text_string(text, "error_hash", result.error_line ? error_hash(result.error_line, hash) : NULL);
	fields_write(text, result_fields, &result);
}

static void
write_failed_members(struct text *text, const struct rec_hook *hook)
{
	text_key(text, "failed_members");
	for (int i = 0; i < hook->failed_member_count; i++) {
		struct rec_result member = hook->failed_members[i];

		member.attempt_count = 0;
		member.outcome.result = NULL;
		member.outcome.result_len = 0;
		if (i > 0) {
			member.outcome.tail = NULL;
			member.outcome.tail_len = 0;
		}
		text_append(text, i > 0 ? ",{" : "[{");
		write_result(text, member);
		text_append(text, "}");
	}
	text_append(text, "]");
}

static void
write_ended(struct text *text, const struct rec_hook *hook)
{
	text_append(text, "{");
	text_string(text, "event", hook->early ? "failing" : "ended");
	text_string(text, "queue", hook->result->id.queue);
	text_string(text, "schedule", hook->problem_subject);
	write_result(text, *hook->result);
	if (hook->failed_member_count)
		write_failed_members(text, hook);
	text_append(text, "}");
}

static void
write_problem(struct text *text, const struct rec_hook *hook)
{
	const struct problem_event *event = hook->problem_event;

	text_append(text, "{");
	text_string(text, "event", "problem");
	text_string(text, "queue", event->queue);
	text_string(text, problem_is_of_schedule(hook->problem) ? "schedule" : "name", event->name);
	text_string(text, "code", problem_code_word(hook->problem));
	if (hook->state != STATE_DONE) {
		text_string(text, "title", event->title);
		text_string(text, "detail", event->detail);
	}
	text_string(text, "id", event->id);
	text_string(text, "description", event->description);
	text_string(text, "worker", event->worker);
	text_string(text, "error_line", event->error_line);
	if (event->exit_code)
		text_int(text, "exit", event->exit_code);
	text_append(text, "}");
}

static void
write_missed(struct text *text, const struct missed_runs *missed)
{
	text_append(text, "{");
	text_string(text, "event", "missed");
	text_string(text, "queue", missed->queue);
	text_string(text, "schedule", missed->schedule);
	text_string(text, "description", missed->description);
	text_int(text, "missed", missed->count);
	text_time(text, "scheduled_time", missed->last.at_ms);
	text_string(text, "date", missed->date);
	text_string(text, "time_of_day", missed->time_of_day);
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
	if (hook->problem_event)
		write_problem(text, hook);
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

/* Returns a new object with the fields of an event that a digest shows. A job adds those of its first failed member. */
static json_t *
abbreviate_event(const json_t *event)
{
	static const char *const keys[] = { "event", "queue", "schedule", "id", "name", "state", "exit", "signal",
		"reason", "error_line", "error_hash", "worker", "stage", "member_name", "item", "hook_of", "code",
		"title", "detail", "missed", "scheduled_time", "date", "time_of_day", "variant", "gaps",
		"other_failures", "reason_code", "given_up_members" };
	const json_t *member = json_array_get(json_object_get(event, "failed_members"), 0);
	json_t *brief = json_object();

	for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
		json_t *value = json_object_get(json_object_get(event, keys[i]) ? event : member, keys[i]);

		if (json_is_integer(value) || (json_is_string(value) && json_string_length(value) <= BRIEF_VALUE_MAX))
			jansson_set(brief, keys[i], json_incref(value));
	}
	return brief;
}

static const char *
string_of(const json_t *event, const char *key)
{
	return json_string_value(json_object_get(event, key));
}

static uint32_t
variant_of(const json_t *event)
{
	return (uint32_t)json_integer_value(json_object_get(event, "variant"));
}

/* Runs with other variables or arguments do other work, so their events must not replace each other. */
static const char *
format_schedule_topic(struct arena *arena, const json_t *event)
{
	const char *schedule = string_of(event, "schedule");

	if (schedule && variant_of(event))
		return arena_printf(arena, "%s/%u", schedule, (unsigned)variant_of(event));
	return arena_string(arena, schedule);
}

static struct hook_event
describe_event(struct arena *arena, const json_t *event)
{
	const char *id = string_of(event, "id"), *schedule = string_of(event, "schedule");
	const char *name = string_of(event, "name"), *code = string_of(event, "code");
	const bool of_service = code && strcmp(code, problem_code_word(PROBLEM_SERVICE_CRASHING)) == 0;
	json_auto_t *brief = abbreviate_event(event);

	return (struct hook_event){ .line = format_line(arena, event),
		.brief = format_line(arena, brief),
		.subject = !id && schedule ? arena_printf(arena, "schedule %s", schedule)
					   : arena_string(arena, id ? id : code),
		.topic = of_service ? arena_string(arena, id) : format_schedule_topic(arena, event),
		.name_hash = name_hash(name ? name : "") };
}

/* Parallel members fail in any order, so only the error of a job counts, and not the member or its stage. */
static uint32_t
hash_cause(struct arena *arena, const json_t *event)
{
	const json_t *member = json_array_get(json_object_get(event, "failed_members"), 0);
	const json_t *failed = member ? member : event;
	const char *error = string_of(failed, "error_hash"), *reason = string_of(failed, "reason_code");

	return name_hash(arena_printf(arena, "%s %lld",
	    error        ? error
		: reason ? reason
			 : "",
	    json_integer_value(json_object_get(failed, "exit"))));
}

static void
read_events(struct reader *reader, void *record)
{
	struct rec_hook *hook = record;
	json_t *array = read_field(reader, "events"), *event;
	struct hook_event *messages = arena_alloc(reader->arena, (json_array_size(array) + 1) * sizeof *messages);
	const char *name = string_of(json_array_get(array, 0), "name");
	struct text lines = { .arena = reader->arena };
	size_t i;

	json_array_foreach (array, i, event) {
		text_append(&lines, format_line(reader->arena, event));
		if (hook->state == STATE_DONE && json_is_object(event)) {
			jansson_set(event, "event", json_string("recovered"));
			/* The leader appends these. */
			json_object_del(event, "gaps");
			json_object_del(event, "other_failures");
		}
		messages[i] = describe_event(reader->arena, event);
	}
	if (!messages[0].subject)
		reader_fail(reader, "events",
		    "must be an array that begins with the event of a task, schedule or queue");
	hook->events = lines.data;
	hook->messages = messages;
	hook->event_count = (int)json_array_size(array);
	hook->name = name && task_name_ok(name) ? arena_string(reader->arena, name) : NULL;
	hook->variant = variant_of(json_array_get(array, 0));
	hook->cause = hash_cause(reader->arena, json_array_get(array, 0));
}

const struct field hook_record_fields[] = { FIELD(rec_hook, "queue_commands", queue_commands),
	FIELD(rec_hook, "queue_notify", queue_targets), OWN(write_actions, read_actions),
	WORD(rec_hook, "state", state, task_state_word, STATES - 1, .least = STATE_DONE, .omit_default = true),
	FIELD(rec_hook, "subject", problem_subject, .ok = worker_name_ok, .phrase = "must be a name"),
	WORD(rec_hook, "problem", problem, problem_code_word, PROBLEM_CODES - 1, .omit_default = true),
	FIELD(rec_hook, "job", job, .ok = worker_name_ok, .phrase = "must be a name"), FIELD(rec_hook, "early", early),
	FIELD(rec_hook, "digest", digest), OWN(write_events, read_events),
	FIELD(rec_hook, "omitted", omitted, .most = INT64_MAX >> 20), FIELD(rec_hook, "sig", signature), END };

/* ---- hook tasks ---- */

const struct rec_hook *
decode_notification(struct arena *arena, const struct rec_task *task)
{
	struct task_spec spec;
	const char *why;

	if (!task->hooks || !task->hooks->notification || !task_decode(arena, task->text, task->len, &spec, &why) ||
	    !spec.input || spec.input_len > 2 * DIGEST_MAX)
		return NULL;
	struct rec_hook *hook = arena_alloc(arena, sizeof *hook);
	struct hook_event *messages = arena_alloc(arena, DIGEST_EVENTS_MAX * sizeof *messages);
	const char *const end = spec.input + spec.input_len;

	*hook = (struct rec_hook){ .targets = { spec.argv[2] }, .target_count = 1, .messages = messages };
	for (const char *line = spec.input, *next; (next = memchr(line, '\n', (size_t)(end - line))); line = next + 1) {
		json_auto_t *event = json_read_parse(arena, line, (size_t)(next - line), NULL);

		if (!event || hook->event_count == DIGEST_EVENTS_MAX)
			return NULL;
		messages[hook->event_count++] = describe_event(arena, event);
	}
	return hook;
}

const char *
encode_hook_task(struct arena *arena, const struct hook_task *task, size_t *len)
{
	const char *const shell[] = { "/bin/sh", "-c", task->command, NULL };
	const char *const notify[] = { "zkq", "notify", task->target, task->console_url ? "--console-url" : NULL,
		task->console_url, NULL };
	struct task_spec spec = {
		.argv = task->target ? notify : shell,
		.name = task->target ? "notify" : "hook",
		.input = task->input,
		.input_len = strlen(task->input),
		.hooks = task->hooks,
		.hook_of = task->subject,
		.hook_name = task->name,
		.hook_state = task->state,
		.time_limit_ms = task->target ? NOTIFY_TIME_LIMIT_MS : 0,
		.policy = { .retries = task->target ? NOTIFY_RETRIES : 0, .delay_ms = -1, .max_delay_ms = -1 },
		.priority = PRIORITY_MAX,
		.when.at_ms = task->start_at_ms,
	};

	if (task->target)
		spec.policy.not_on =
		    (struct end_set){ .given = true, .exits[NOTIFY_EXIT_FINAL / 64] = 1ULL << NOTIFY_EXIT_FINAL % 64 };
	task_set_default_durations(&spec);
	task_omit_defaults(arena, &spec);
	return task_encode(arena, &spec, len);
}
