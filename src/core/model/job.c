/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job.c: the ZooKeeper operations that create a job, and helpers for job records.
 */
#include "core/model/job.h"

#include <assert.h>
#include <string.h>

static struct record
text_record(struct plan *plan, const char *text)
{
	return (struct record){ .kind = REC_BYTES,
		.bytes = { arena_string(&plan->arena, text), text ? strlen(text) : 0 } };
}

static struct node
condition_copy(struct plan *plan, const char *queue, uint32_t seg, const char *token, struct condition condition)
{
	condition.text = arena_string(&plan->arena, condition.text);
	return node_condition(queue, seg, token, condition);
}

void
add_job_part(struct plan *plan, struct zk_request *multi, const char *queue, uint32_t seg, const char *token,
    const struct job_part *part)
{
	char member_token[TOKEN_MAX + 1];

	for (int i = 0; i < part->block_count; i++) {
		const struct record record = text_record(plan, part->blocks[i].text);

		token_of_member(token, part->blocks[i].first, member_token);
		add_create(plan, multi, node_batch(queue, seg, member_token), 0, &record);
	}
	for (const struct job_member *member = part->members; member < part->members + part->member_count; member++) {
		const struct record record = text_record(plan, member->text);
		struct task_name name = { .priority = (uint8_t)member->stage->priority,
			.whole = member->text != NULL,
			.class_hash = member->stage->class_hash,
			.key_hash = member->stage->key_hash };

		token_of_member(token, member->number, name.token);
		add_create(plan, multi, node_task(queue, seg, &name), CREATE_SEQUENCE, member->text ? &record : NULL);
	}
	/*
	 * Create the conditions last, so that the members get consecutive sequence numbers. Only then can their
	 * assignments share a znode (see claim_follows()).
	 */
	for (const struct job_member *member = part->members; member < part->members + part->member_count; member++)
		for (int i = 0; i < member->stage->condition_count; i++) {
			token_of_member(token, member->number, member_token);
			add_create(plan, multi,
			    condition_copy(plan, queue, seg, member_token, member->stage->conditions[i]), 0, NULL);
		}
}

static void
copy_if_fits(char *to, size_t size, const char *text)
{
	if (text && strlen(text) < size)
		strcpy(to, text);
}

struct job_identity
job_make_identity(const char *name, const char *date, const char *time_of_day)
{
	struct job_identity identity = { 0 };

	copy_if_fits(identity.name, sizeof identity.name, name);
	copy_if_fits(identity.date, sizeof identity.date, date);
	copy_if_fits(identity.time_of_day, sizeof identity.time_of_day, time_of_day);
	return identity;
}

void
job_apply_identity(struct arena *arena, const struct job_identity *identity, struct rec_result *member)
{
	member->job_name = identity->name[0] ? arena_string(arena, identity->name) : NULL;
	member->date = identity->date[0] ? arena_string(arena, identity->date) : NULL;
	member->time_of_day = identity->time_of_day[0] ? arena_string(arena, identity->time_of_day) : NULL;
}

/* The leader gives the entry of a regular run its date, whereas a client has written the date into its text. */
static struct job_identity
identify_job(const struct rec_task *entry)
{
	if (entry->date || !entry->hooks)
		return job_make_identity(entry->name, entry->date, entry->time_of_day);
	return job_make_identity(entry->name, entry->hooks->date, entry->hooks->time_of_day);
}

static struct record
data_record(struct arena *arena, const struct job_plan *job, uint32_t seg, const uint32_t *part_segs)
{
	struct job_place *places = arena_alloc(arena, (size_t)job->part_count * sizeof *places);
	int count = 0;

	for (int i = 0; i < job->part_count; i++) {
		const struct job_place place = { part_segs ? part_segs[i] : seg, job->parts[i].members[0].number };

		if (count == 0 || places[count - 1].seg != place.seg)
			places[count++] = place;
	}
	return (struct record){ .kind = REC_JOB_DATA,
		.job_data = { .seg = seg,
		    .identity = identify_job(&job->entry),
		    .parts = places,
		    .part_count = count,
		    .shared = arena_string(arena, job->shared),
		    .stages = arena_string(arena, job->stages),
		    .numbers = arena_string(arena, job->numbers),
		    .retry_of = arena_string(arena, job->retry_of),
		    .outline = arena_string(arena, job->outline) } };
}

/* Returns whether a member may receive the files of members that have not succeeded. */
static bool
may_receive_from_failures(const struct job_plan *job)
{
	if (!job->passes_files)
		return false;
	for (const struct job_part *part = job->parts; part < job->parts + job->part_count; part++) {
		for (int i = 0; i < part->member_count; i++) {
			const struct job_stage *stage = part->members[i].stage;

			for (int k = 0; k < stage->condition_count; k++)
				if (stage->conditions[k].kind == CONDITION_NEEDS_ANY)
					return true;
		}
	}
	return false;
}

/* Adds the condition that keeps the results of all the job's own members. Its id is known only now. */
static void
add_keep_condition(struct plan *plan, struct zk_request *multi, const struct task_id *id)
{
	const struct condition keep = { CONDITION_KEEP, 0, task_id_format(&plan->arena, id) };

	add_create(plan, multi, node_condition(id->queue, id->seg, id->token, keep), 0, NULL);
}

void
add_job_commit(struct plan *plan, struct zk_request *multi, const char *queue, uint32_t seg, const char *token,
    const struct job_plan *job, const uint32_t *part_segs)
{
	const struct record record = { .kind = REC_JOB,
		.job = { .id = task_id_of(queue, seg, token),
		    .size = job->size,
		    .max_fails = -1,
		    .time_limit_s = job->time_limit_s,
		    .data.identity = identify_job(&job->entry) } };
	const struct record data = data_record(&plan->arena, job, seg, part_segs);
	struct record entry = { .kind = REC_TASK, .task = job->entry };
	const struct record remark = { .kind = REC_REMARK,
		.remark.by = arena_string(&plan->arena, job->entry.submitter) };
	struct task_name name = {
		.priority = (uint8_t)job->entry.priority, .job = true, .class_hash = job->entry.class_hash
	};

	assert(strlen(token) == TOKEN_LEN);
	strcpy(name.token, token);
	entry.task.text = arena_copy(&plan->arena, job->entry.text, job->entry.len);
	/*
	 * Create and then set the job's znode, which gives it data version 1. Any later request of the submitter that
	 * expects version 0 then fails, in particular one that abandons the job.
	 */
	add_create(plan, multi, node_job(NODE_JOB, queue, token), 0, NULL);
	add_set(plan, multi, node_job(NODE_JOB, queue, token), 0, &record);
	add_create(plan, multi, node_job(NODE_JOB_DATA, queue, token), 0, &data);
	add_create(plan, multi, node_task(queue, seg, &name), CREATE_SEQUENCE, &entry);
	for (int i = 0; i < job->condition_count; i++)
		add_create(plan, multi, condition_copy(plan, queue, seg, token, job->conditions[i]), 0,
		    job->conditions[i].kind == CONDITION_HOLD ? &remark : NULL);
	if (may_receive_from_failures(job))
		add_keep_condition(plan, multi, &record.job.id);
}

bool
job_fits_transaction(const struct job_plan *job)
{
	const int own_ops = 16; /* for the records of the job and its schedule, and the checks */
	size_t ops = (size_t)(own_ops + job->condition_count);
	size_t bytes = job->entry.len + (job->shared ? strlen(job->shared) : 0) +
	    (job->stages ? strlen(job->stages) : 0) + (job->outline ? strlen(job->outline) : 0) +
	    (job->numbers ? strlen(job->numbers) : 0);
	uint64_t class_hash = job->entry.class_hash;

	for (const struct job_part *part = job->parts; part < job->parts + job->part_count; part++) {
		bytes += part->data_bytes;
		ops += (size_t)part->block_count;
		for (int i = 0; i < part->member_count; i++) {
			const struct job_stage *stage = part->members[i].stage;

			ops += (size_t)(1 + stage->condition_count + (stage->class_hash != class_hash));
			class_hash = stage->class_hash;
		}
	}
	return job->size <= SCHEDULE_JOB_MAX && bytes + ops * JOB_OP_BYTES <= REQUEST_BYTES_MAX;
}

struct rec_job_data
job_data_copy(struct arena *arena, const struct rec_job_data *data)
{
	return (struct rec_job_data){
		.seg = data->seg,
		.identity = data->identity,
		.parts = (void *)arena_copy(arena, data->parts, (size_t)data->part_count * sizeof *data->parts),
		.part_count = data->part_count,
		.shared = arena_string(arena, data->shared),
		.stages = arena_string(arena, data->stages),
		.outline = arena_string(arena, data->outline),
		.numbers = arena_string(arena, data->numbers),
		.retry_of = arena_string(arena, data->retry_of),
		.signature = arena_string(arena, data->signature),
	};
}

const struct rec_job *
job_record_copy(struct arena *arena, const struct rec_job *job)
{
	if (!job)
		return NULL;
	struct rec_job *copy = (void *)arena_copy(arena, job, sizeof *job);
	for (int state = 0; state < STATES; state++)
		copy->members[state] = arena_string(arena, job->members[state]);
	copy->data = job_data_copy(arena, &job->data);
	return copy;
}

uint32_t
job_segment_of(const struct rec_job_data *data, uint32_t number)
{
	int low = 0, high = data->part_count;

	while (high - low > 1) {
		const int middle = low + (high - low) / 2;

		if (data->parts[middle].first <= number)
			low = middle;
		else
			high = middle;
	}
	return data->part_count ? data->parts[low].seg : 0;
}
