/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_job.c: JSON for job records and for the summary in a job's result.
 */
#include <jansson.h>
#include <string.h>

#include "codec/json.h"
#include "codec/json_fields.h"
#include "codec/json_numbers.h"
#include "core/model/job.h"

/* ---- jobs/<job>.data ---- */

static void
write_data(struct text *text, const void *record)
{
	const struct rec_job_data *data = record;

	text_key(text, "parts");
	text_append(text, "[");
	for (int i = 0; i < data->part_count; i++)
		text_append(text,
		    arena_printf(text->arena, "%s[%u,%u]", i ? "," : "", data->parts[i].seg, data->parts[i].first));
	text_append(text, "]");
	text_json(text, "shared", data->shared);
	text_json(text, "stages", data->stages);
	text_json(text, "outline", data->outline);
	text_string(text, "numbers", data->numbers);
	text_string(text, "retry_of", data->retry_of);
	text_string(text, "sig", data->signature);
}

static const char *
read_member_list(struct reader *reader, const char *key)
{
	const char *numbers = read_string(reader, key);

	if (!member_list_ok(numbers))
		reader_fail(reader, key, MEMBER_LIST_PHRASE);
	return numbers;
}

static const char *
read_stages(struct reader *reader, const char *key)
{
	if (!member_rows_ok(json_object_get(reader->object, key)))
		reader_fail(reader, key, MEMBER_LIST_PHRASE);
	return read_json(reader, key, JSON_ARRAY);
}

static void
read_data(struct reader *reader, void *record)
{
	struct rec_job_data *data = record;
	json_t *parts = read_field(reader, "parts"), *part;
	struct job_place *places = arena_alloc(reader->arena, (json_array_size(parts) + 1) * sizeof *places);
	size_t i;

	json_array_foreach (parts, i, part) {
		json_int_t seg = -1, first = -1;

		json_unpack(part, "[II]", &seg, &first);
		if (seg < 0 || seg >= UINT32_MAX || first < 0 || first > MEMBER_NUMBER_MAX)
			reader_fail(reader, "parts", "must be pairs of a segment and a member number");
		places[data->part_count++] = (struct job_place){ (uint32_t)seg, (uint32_t)first };
	}
	data->parts = places;
	if (!member_shared_lists_ok(json_object_get(reader->object, "shared")))
		reader_fail(reader, "shared", MEMBER_LIST_PHRASE);
	data->shared = read_json(reader, "shared", JSON_OBJECT);
	data->stages = read_stages(reader, "stages");
	data->outline = read_stages(reader, "outline");
	data->numbers = read_member_list(reader, "numbers");
	data->retry_of = read_string(reader, "retry_of");
	data->signature = read_string(reader, "sig");
}

static void
write_identity(struct text *text, const void *record)
{
	const struct job_identity *identity = &((const struct rec_job_data *)record)->identity;

	text_string(text, "name", identity->name[0] ? identity->name : NULL);
	text_string(text, "date", identity->date[0] ? identity->date : NULL);
	text_string(text, "time_of_day", identity->time_of_day[0] ? identity->time_of_day : NULL);
}

static void
read_identity(struct reader *reader, void *record)
{
	((struct rec_job_data *)record)->identity = job_make_identity(read_string(reader, "name"),
	    read_string(reader, "date"), read_string(reader, "time_of_day"));
}

const struct field job_data_fields[] = { FIELD(rec_job_data, "segment", seg), OWN(write_identity, read_identity),
	OWN(write_data, read_data), END };

/* ---- jobs/<job>, and the summary in the result of a job ---- */

static void
write_counts(struct text *text, const void *record)
{
	const struct rec_job *job = record;

	text_key(text, "counts");
	text_append(text, "{");
	for (unsigned state = 0; state < STATES; state++)
		if (job->counts[state])
			text_int(text, task_state_word(state), job->counts[state]);
	text_append(text, "}");
}

static void
read_counts(struct reader *reader, void *record)
{
	struct rec_job *job = record;
	struct reader counts;

	if (!read_object(reader, "counts", &counts))
		return;
	for (unsigned state = 0; state < STATES; state++)
		job->counts[state] = (int)read_int(&counts, task_state_word(state), 0, JOB_SIZE_MAX, 0);
	read_object_end(reader, "counts", &counts);
}

static const struct field summary_fields[] = { FIELD(rec_job, "size", size, .most = JOB_SIZE_MAX, .required = true,
						   .always = true),
	OWN(write_counts, read_counts), TIME(rec_job, "started", started_ms),
	FIELD(rec_job, "max_running", max_running, .most = JOB_SIZE_MAX),
	FIELD(rec_job, "max_fails", max_fails, .most = JOB_SIZE_MAX, .absent = -1),
	FIELD(rec_job, "time_limit", time_limit_s, .most = INT32_MAX), END };

static void
write_progress(struct text *text, const void *record)
{
	fields_write(text, summary_fields, record);
	write_identity(text, &((const struct rec_job *)record)->data);
}

static void
read_progress(struct reader *reader, void *record)
{
	fields_read(reader, summary_fields, record);
	read_identity(reader, &((struct rec_job *)record)->data);
}

const struct field job_fields[] = { { ROW(rec_job, "id", FIELD_ID, id) }, OWN(write_progress, read_progress), END };

static void
write_members(struct text *text, const struct rec_job *job)
{
	text_key(text, "members");
	text_append(text, "{");
	for (unsigned state = 0; state < STATES; state++)
		text_string(text, task_state_word(state), job->members[state]);
	text_append(text, "}");
}

void
encode_job_result(struct text *text, const void *record)
{
	const struct rec_job *job = ((const struct rec_result *)record)->job;

	if (!job)
		return;
	text_key(text, "job");
	text_append(text, "{");
	fields_write(text, summary_fields, job);
	if (job->has_members)
		write_members(text, job);
	if (job->data.part_count) {
		text_key(text, "data");
		text_append(text, "{");
		write_data(text, &job->data);
		text_append(text, "}");
	}
	text_append(text, "}");
}

void
decode_job_result(struct reader *reader, void *record)
{
	struct rec_result *result = record;
	struct reader summary, inner;

	if (!read_object(reader, "job", &summary))
		return;
	struct rec_job *job = arena_alloc(reader->arena, sizeof *job);
	result->job = job;
	job->id = result->id;
	fields_read(&summary, summary_fields, job);
	job->has_members = read_object(&summary, "members", &inner);
	for (unsigned state = 0; state < STATES; state++)
		job->members[state] = read_member_list(&inner, task_state_word(state));
	read_object_end(&summary, "members", &inner);
	read_object(&summary, "data", &inner);
	read_data(&inner, &job->data);
	read_object_end(&summary, "data", &inner);
	read_object_end(reader, "job", &summary);
}
