/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_schedule.c: JSON for schedules and their cursors, which record the leader's progress; see zkq-znodes(7).
 */
#include <jansson.h>
#include <string.h>

#include "codec/json.h"
#include "codec/json_fields.h"
#include "core/model/job.h"
#include "core/model/numbers.h"
#include "core/util/keywords.h"

const char *
overlap_word(enum overlap overlap)
{
	static const char *const words[OVERLAPS] = { OVERLAP_KEYWORDS(KEYWORD_AT) };

	return overlap < OVERLAPS ? words[overlap] : NULL;
}

const char *
catch_up_word(enum catch_up catch_up)
{
	static const char *const words[CATCH_UPS] = { CATCH_UP_KEYWORDS(KEYWORD_AT) };

	return catch_up < CATCH_UPS ? words[catch_up] : NULL;
}

static const char *
overlap_name(unsigned value)
{
	return overlap_word((enum overlap)value);
}

static const char *
catch_up_name(unsigned value)
{
	return catch_up_word((enum catch_up)value);
}

static const struct field exception_fields[] = { TIME(rec_exception, "from", from_ms),
	TIME(rec_exception, "until", until_ms),
	FIELD(rec_exception, "offset", offset_s, .least = -24 * 3600, .most = 24 * 3600, .always = true), END };

/* Embeds the JSON of the schedule's task or job unchanged. */
static void
write_template(struct text *text, const void *record)
{
	const struct rec_schedule *schedule = record;

	text_key(text, schedule->job_text ? "job" : "task");
	if (schedule->job_text)
		text_append(text, schedule->job_text);
	else
		text_raw(text, schedule->task.text, schedule->task.len);
	text_json(text, "given", schedule->given);
}

static bool
is_small_enough(void *context)
{
	const struct job_plan *plan = context;

	return plan->checked_bytes <= SCHEDULE_JOB_BYTES_MAX;
}

/* Compiles the job of a schedule. Its size is checked first, because the leader decodes every schedule each minute. */
static void
read_job(struct reader *reader, struct rec_schedule *schedule, json_t *job)
{
	struct job_plan *plan = arena_alloc(reader->arena, sizeof *plan);
	const json_t *stages = json_object_get(job, "stages");
	uint64_t size = 0;
	size_t len;
	int index;

	for (size_t i = 0; i < json_array_size(stages); i++) {
		const char *numbers = json_string_value(json_object_get(json_array_get(stages, i), "numbers"));

		size += numbers ? numbers_count(numbers) : 0;
	}
	const char *why = size > SCHEDULE_JOB_MAX
	    ? "too many tasks"
	    : job_compile(reader->arena, job, 0, plan, &index, is_small_enough, plan);
	if (why || !job_fits_transaction(plan)) {
		reader_fail(reader, "job", why ? why : "too large");
		return;
	}
	schedule->job_text = jansson_format(reader->arena, job, &len);
	schedule->job = plan;
	schedule->task = plan->entry;
}

static void
read_template(struct reader *reader, void *record)
{
	struct rec_schedule *schedule = record;
	const json_t *task = read_field(reader, "task");
	size_t len;

	schedule->given = read_json(reader, "given", JSON_OBJECT);
	if (read_field(reader, "job")) {
		read_job(reader, schedule, read_field(reader, "job"));
		return;
	}
	if (!task) {
		reader_fail(reader, "task", "missing");
		return;
	}
	const char *text = jansson_format(reader->arena, task, &len);
	decode_task(reader->arena, text, len, &schedule->task);
	if (schedule->task.invalid)
		reader_fail(reader, "task", schedule->task.invalid);
}

const struct field schedule_fields[] = { FIELD(rec_schedule, "times", times, .required = true),
	FIELD(rec_schedule, "zone", zone), FIELD(rec_schedule, "rule", rule),
	LIST(rec_schedule, "exceptions", exceptions, exception_count, exception_fields),
	WORD(rec_schedule, "overlap", overlap, overlap_name, OVERLAPS - 1,
	    .phrase = "must be skip, allow, queue or replace"),
	WORD(rec_schedule, "catch_up", catch_up, catch_up_name, CATCH_UPS - 1, .phrase = "must be last, all or none"),
	DURATION(rec_schedule, "start_within", start_within_ms), OWN(write_template, read_template),
	FIELD(rec_schedule, "removed", removed), TIME(rec_schedule, "created", created_ms),
	FIELD(rec_schedule, "by", by), TIME(rec_schedule, "at", at_wall_ms), END };

static const struct field scheduled_time_fields[] = { TIME(rec_run, "at", at_ms), FIELD(rec_run, "id", id),
	FIELD(rec_run, "detail", why),
	WORD(rec_run, "reason_code", reason, no_task_code, NO_TASK_REASONS - 1, .lenient = true), END };

static void
write_last_created(struct text *text, const void *record)
{
	const struct rec_cursor *cursor = record;

	if (cursor->id.token[0])
		text_id(text, "id", &cursor->id);
	if (cursor->before.token[0])
		text_id(text, "before", &cursor->before);
}

static void
read_last_created(struct reader *reader, void *record)
{
	if (read_field(reader, "id"))
		read_id(reader, "id", &((struct rec_cursor *)record)->id);
	if (read_field(reader, "before"))
		read_id(reader, "before", &((struct rec_cursor *)record)->before);
}

const struct field cursor_fields[] = { TIME(rec_cursor, "at", at_ms), FIELD(rec_cursor, "times", times),
	FIELD(rec_cursor, "zone", zone), OWN(write_last_created, read_last_created), TIME(rec_cursor, "late", late_ms),
	TIME(rec_cursor, "done", done_ms), TIME(rec_cursor, "paused", paused_ms),
	FIELD(rec_cursor, "created", created, .always = true), FIELD(rec_cursor, "skipped", skipped, .always = true),
	FIELD(rec_cursor, "missed", missed, .always = true), FIELD(rec_cursor, "missed_since", missed_since),
	LIST(rec_cursor, "last", last, last_count, scheduled_time_fields), END };
