/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_result.c: JSON for results and retry records.
 */
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "codec/json.h"
#include "codec/json_fields.h"
#include "codec/path.h"
#include "core/model/task_usage.h"

#define RECORDED_SIGNAL_MAX 1000
#define RECORDED_CPUS_MAX 1000000 /* the most that a task can request */

/* ---- earlier attempts ---- */

static void
write_attempt_exit(struct text *text, const void *record)
{
	const struct rec_attempt *attempt = record;

	if (attempt->has_exit)
		text_int(text, "exit", attempt->exit_code);
}

static void
read_attempt_exit(struct reader *reader, void *record)
{
	struct rec_attempt *attempt = record;

	attempt->has_exit = read_field(reader, "exit") != NULL;
	attempt->exit_code = (int)read_int(reader, "exit", INT32_MIN, INT32_MAX, 0);
}

static const struct field attempt_fields[] = { FIELD(rec_attempt, "attempt", number, .always = true),
	FIELD(rec_attempt, "count", count), FIELD(rec_attempt, "worker", worker),
	WORD(rec_attempt, "state", end, attempt_end_word, ATTEMPT_ENDS - 1, .required = true, .lenient = true,
	    .absent = ATTEMPT_ENDS),
	OWN(write_attempt_exit, read_attempt_exit), FIELD(rec_attempt, "signal", signal, .most = RECORDED_SIGNAL_MAX),
	WORD(rec_attempt, "reason_code", reason_code, end_reason_code, END_REASONS - 1, .lenient = true),
	FIELD(rec_attempt, "reason", reason), TIME(rec_attempt, "started", started_wall_ms),
	TIME(rec_attempt, "ended", ended_wall_ms), FIELD(rec_attempt, "run_seconds", run_seconds, .always = true),
	FIELD(rec_attempt, "paused_seconds", paused_seconds), FIELD(rec_attempt, "orphans_killed", orphans_killed),
	FIELD(rec_attempt, "error_line", error_line), END };

/* ---- usage ---- */

/*
 * Appends "usage", unless it is not recorded. Results are numerous, so all defaults are omitted. The totals default to
 * the times in last, which are those of the last attempt in a result, and zero in a retry record.
 */
static void
write_usage(struct text *text, const struct task_usage *usage, uint32_t attempts, const struct outcome *last)
{
	const uint32_t unknown = task_usage_unknown(usage, attempts);

	if (!usage->recorded)
		return;
	text_key(text, "usage");
	text_append(text, "{");
	if (usage->slots != UNIT)
		text_thousandths(text, "cpus", usage->slots);
	if (usage->resources)
		encode_amounts(text, "resources", usage->resources);
	if (usage->run_seconds != last->run_seconds || usage->cpu_seconds != last->cpu_seconds) {
		text_double(text, "run_seconds", usage->run_seconds);
		text_double(text, "cpu_seconds", usage->cpu_seconds);
	}
	if (unknown)
		text_uint(text, "unknown_attempts", unknown);
	text_append(text, "}");
}

/* Invalid usage counts as not recorded, because the rest of the record is more important than its accounting. */
static struct task_usage
read_usage(struct reader *reader, uint32_t attempts, const struct outcome *last)
{
	struct task_usage usage = { .recorded = true };
	struct amounts resources = { 0 };
	struct reader inner;

	if (!json_is_object(read_field(reader, "usage")) || !read_object(reader, "usage", &inner))
		return (struct task_usage){ .recorded = false };
	const double cpus = read_double(&inner, "cpus", 0, 1);

	decode_amounts(&inner, "resources", &resources);
	usage.run_seconds = read_double(&inner, "run_seconds", 0, last->run_seconds);
	usage.cpu_seconds = read_double(&inner, "cpu_seconds", 0, last->cpu_seconds);
	usage.measured = attempts - (uint32_t)read_int(&inner, "unknown_attempts", 0, attempts, 0);
	if (inner.why || cpus > RECORDED_CPUS_MAX)
		return (struct task_usage){ .recorded = false };
	usage.slots = (int64_t)(cpus * UNIT + 0.5);
	usage.resources = resources.count ? &resources : NULL;
	return task_usage_copy(reader->arena, &usage);
}

/* ---- results ---- */

static void
write_result_usage(struct text *text, const void *record)
{
	const struct rec_result *result = record;

	write_usage(text, &result->usage, result->attempt, &result->outcome);
}

static void
read_result_usage(struct reader *reader, void *record)
{
	struct rec_result *result = record;

	result->usage = read_usage(reader, result->attempt, &result->outcome);
}

static void
write_exit(struct text *text, const void *record)
{
	const struct outcome *outcome = &((const struct rec_result *)record)->outcome;

	if (outcome->has_exit)
		text_int(text, "exit", outcome->exit_code);
	else
		text_null(text, "exit");
	if (outcome->signal)
		text_int(text, "signal", outcome->signal);
	else
		text_null(text, "signal");
}

static void
read_exit(struct reader *reader, void *record)
{
	struct outcome *outcome = &((struct rec_result *)record)->outcome;

	outcome->has_exit = read_field(reader, "exit") != NULL;
	outcome->exit_code = (int)read_int(reader, "exit", INT32_MIN, INT32_MAX, 0);
	outcome->signal = (int)read_int(reader, "signal", 0, RECORDED_SIGNAL_MAX, 0);
}

static void
write_fence(struct text *text, const void *record)
{
	char fence[33];

	fence_write(((const struct rec_result *)record)->fence, fence);
	text_string(text, "fence", fence);
}

static void
read_fence(struct reader *reader, void *record)
{
	const char *fence = read_string(reader, "fence");

	if (fence && !fence_parse(fence, &((struct rec_result *)record)->fence))
		reader_fail(reader, "fence", "must be 32 hexadecimal digits");
}

/*
 * Appends bytes as a string, or as KEY_base64 if they are not text or escaping would more than double their length.
 * This bounds the size of a result.
 */
static void
write_bytes(struct text *text, const char *key, const char *data, size_t len)
{
	const size_t quoted = text_quoted_len(data, len);

	if (len == 0)
		return;
	if (quoted && quoted <= 2 * len + 2) {
		text_key(text, key);
		text_quoted(text, data, len);
	} else {
		text_key(text, arena_printf(text->arena, "%s_base64", key));
		text_base64(text, data, len);
	}
}

static const char *
read_bytes(struct reader *reader, const char *key, const char *base64_key, size_t *len)
{
	const char *data = read_string(reader, key);

	if (!data)
		return read_base64(reader, base64_key, len);
	*len = strlen(data); /* the JSON parser rejects embedded NULs */
	return data;
}

static void
write_output(struct text *text, const void *record)
{
	const struct outcome *outcome = &((const struct rec_result *)record)->outcome;

	text_string(text, "files_sha256", outcome->files_sha256[0] ? outcome->files_sha256 : NULL);
	write_bytes(text, "tail", outcome->tail, outcome->tail_len);
	write_bytes(text, "result", outcome->result, outcome->result_len);
}

static void
read_output(struct reader *reader, void *record)
{
	struct outcome *outcome = &((struct rec_result *)record)->outcome;
	const char *sha256 = read_string(reader, "files_sha256");

	if (sha256 && sha256_ok(sha256))
		memcpy(outcome->files_sha256, sha256, SHA256_HEX_SIZE);
	outcome->tail = read_bytes(reader, "tail", "tail_base64", &outcome->tail_len);
	outcome->result = read_bytes(reader, "result", "result_base64", &outcome->result_len);
}

static void
write_output_files(struct text *text, const void *record)
{
	const struct rec_result *result = record;
	const char *json = result->definition ? result->definition : result->task;
	const char *names[2] = { result->output_files[0], result->output_files[1] };

	if (json && result->attempt && !names[0] && !names[1])
		task_output_names(text->arena, json, &result->id, result->attempt, names);
	text_string(text, "stdout_file", names[0]);
	text_string(text, "stderr_file", names[1]);
}

static void
read_output_files(struct reader *reader, void *record)
{
	struct rec_result *result = record;

	result->output_files[0] = read_string(reader, "stdout_file");
	result->output_files[1] = read_string(reader, "stderr_file");
}

static const struct field run_fields[] = { FIELD(rec_result, "attempt", attempt, .always = true),
	OWN(write_fence, read_fence), FIELD(rec_result, "worker", worker),
	TIME(rec_result, "started", outcome.started_wall_ms), TIME(rec_result, "ended", outcome.ended_wall_ms),
	FIELD(rec_result, "run_seconds", outcome.run_seconds, .always = true),
	FIELD(rec_result, "paused_seconds", outcome.paused_seconds),
	FIELD(rec_result, "orphans_killed", outcome.orphans_killed),
	FIELD(rec_result, "time_limit_changed", outcome.limit.applied),
	SECONDS(rec_result, "time_limit", outcome.limit.time_limit_ms),
	FIELD(rec_result, "cpu_seconds", outcome.cpu_seconds, .always = true),
	FIELD(rec_result, "max_rss_bytes", outcome.max_rss_bytes, .always = true),
	FIELD(rec_result, "stdout_bytes", outcome.stdout_bytes, .always = true),
	FIELD(rec_result, "stderr_bytes", outcome.stderr_bytes, .always = true),
	FIELD(rec_result, "dropped_bytes", outcome.dropped_bytes, .always = true),
	FIELD(rec_result, "log_complete", outcome.log_complete, .always = true),
	FIELD(rec_result, "tail_masked", outcome.tail_masked), FIELD(rec_result, "files_bytes", outcome.files_bytes),
	FIELD(rec_result, "stored", outcome.stored), FIELD(rec_result, "files_incomplete", outcome.files_incomplete),
	FIELD(rec_result, "result_withheld_bytes", outcome.result_withheld_bytes),
	OWN(write_output_files, read_output_files), OWN(write_output, read_output),
	OWN(encode_left_files, decode_left_files), END };

/* Appends the fields of the last run. They are omitted for a task that never reached a worker. */
static void
write_run(struct text *text, const void *record)
{
	const struct rec_result *result = record;

	if (result->attempt || result->outcome.started_wall_ms || result->outcome.ended_wall_ms)
		fields_write(text, run_fields, result);
}

static void
read_run(struct reader *reader, void *record)
{
	fields_read(reader, run_fields, record);
}

/* Appends the task's JSON, class and priority, which an unsuccessful result keeps so that it can be resubmitted. */
static void
write_task(struct text *text, const void *record)
{
	const struct rec_result *result = record;
	size_t len = result->task ? strlen(result->task) : 0;

	text_json(text, "return_spec", result->return_spec);
	if (!result->task)
		return;
	if (is_task_object(text->arena, result->task, len)) {
		text_key(text, "task");
		text_append(text, one_line(text->arena, result->task, len));
	} else {
		text_key(text, "task_base64");
		text_base64(text, result->task, len);
	}
	if (!result->class_hash)
		return;
	text_string(text, "class", arena_printf(text->arena, "%016" PRIx64, result->class_hash));
	if (result->priority >= 0)
		text_int(text, "priority", result->priority);
}

static void
read_task(struct reader *reader, void *record)
{
	struct rec_result *result = record;
	struct reader task;
	size_t len;

	result->priority = (int)read_int(reader, "priority", PRIORITY_MIN, PRIORITY_MAX, -1);
	result->class_hash = read_class_hash(reader);
	result->return_spec = read_json(reader, "return_spec", JSON_OBJECT);
	if (read_object(reader, "task", &task)) {
		const char *value = value_of(reader->data, reader->len, "\"task\"", &len);

		if (value)
			result->task = arena_copy(reader->arena, value, len);
	} else {
		result->task = read_base64(reader, "task_base64", &len);
	}
	if (!result->task) /* a record of the history; see lib/history/record.h */
		result->task = read_json(reader, "task_excerpt", JSON_OBJECT);
}

static void
write_item(struct text *text, const void *record)
{
	encode_item(text, ((const struct rec_result *)record)->item);
}

static void
read_item(struct reader *reader, void *record)
{
	((struct rec_result *)record)->item = decode_item(reader);
}

const struct field result_fields[] = { { ROW(rec_result, "id", FIELD_ID, id) }, FIELD(rec_result, "name", name),
	FIELD(rec_result, "job_name", job_name),
	WORD(rec_result, "state", outcome.state, task_state_word, STATES - 1, .least = STATE_DONE, .required = true),
	OWN(write_exit, read_exit),
	WORD(rec_result, "reason_code", outcome.reason_code, end_reason_code, END_REASONS - 1, .lenient = true),
	FIELD(rec_result, "reason", outcome.reason), OWN(write_run, read_run),
	OWN(write_result_usage, read_result_usage),
	LIST(rec_result, "attempts", attempts, attempt_count, attempt_fields), FIELD(rec_result, "message", message),
	FIELD(rec_result, "error_line", error_line), FIELD(rec_result, "submitter", submitter),
	FIELD(rec_result, "person", person), TIME(rec_result, "submitted", submitted_wall_ms),
	TIME(rec_result, "accepted", accepted_ms), FIELD(rec_result, "command", command), OWN(write_item, read_item),
	FIELD(rec_result, "hook_of", hook_of), FIELD(rec_result, "schedule", schedule),
	FIELD(rec_result, "scheduled_time", scheduled_time), FIELD(rec_result, "date", date),
	FIELD(rec_result, "time_of_day", time_of_day), FIELD(rec_result, "variant", variant),
	FIELD(rec_result, "description", description), FIELD(rec_result, "held", held),
	TIME(rec_result, "start_at", start_at_ms), FIELD(rec_result, "skipped_for", skipped_for),
	FIELD(rec_result, "cancelled_by", cancelled_by), FIELD(rec_result, "by", by),
	TIME(rec_result, "at", at_wall_ms), OWN(write_task, read_task), OWN(encode_job_result, decode_job_result),
	END };

/* ---- retry records ---- */

static void
write_retry_usage(struct text *text, const void *record)
{
	const struct rec_retry *retry = record;

	write_usage(text, &retry->usage, retry->runs, &(struct outcome){ 0 });
}

static void
read_retry_usage(struct reader *reader, void *record)
{
	struct rec_retry *retry = record;

	retry->usage = read_usage(reader, retry->runs, &(struct outcome){ 0 });
}

const struct field retry_fields[] = { FIELD(rec_retry, "runs", runs, .most = UINT32_MAX - 1, .always = true),
	FIELD(rec_retry, "failures", failures, .most = UINT32_MAX - 1, .always = true),
	FIELD(rec_retry, "losses", losses, .most = UINT32_MAX - 1, .always = true),
	FIELD(rec_retry, "crashes", crashes, .most = UINT32_MAX - 1, .always = true),
	FIELD(rec_retry, "suspect", suspect, .always = true), FIELD(rec_retry, "hold", hold),
	FIELD(rec_retry, "backoff", backoff), FIELD(rec_retry, "reruns", reruns), SECONDS(rec_retry, "delay", delay_ms),
	FIELD(rec_retry, "error", error), LIST(rec_retry, "attempts", attempts, attempt_count, attempt_fields),
	OWN(write_retry_usage, read_retry_usage), FIELD(rec_retry, "by", by), TIME(rec_retry, "at", at_wall_ms),
	FIELD(rec_retry, "name", name), END };
