/* SPDX-License-Identifier: Apache-2.0 */
/*
 * submission.c: copies submit calls and answers their tasks; see submission.h.
 */
#include "core/submitter/submission.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "core/model/budget.h"
#include "core/model/retry.h"
#include "core/submitter/answer.h"
#include "core/util/alloc.h"

struct submit_task
submit_job_step(enum job_step_kind kind, const struct job_plan *plan, const char *token, int part,
    const uint32_t *part_segs)
{
	struct submit_task task = { .text = "",
		.class_hash = plan->entry.class_hash,
		.class_text = plan->entry.class_text,
		.job = { .kind = kind, .plan = plan, .part = &plan->parts[part], .part_segs = part_segs } };

	assert(kind != JOB_NONE && part < plan->part_count);
	if (kind != JOB_BEGIN)
		memcpy(task.job.token, token, TOKEN_LEN);
	if (kind == JOB_PART) {
		task.job.data_bytes = task.job.part->data_bytes;
		task.job.first_block = task.job.part->block_count > 0 ? (int64_t)task.job.part->blocks[0].first : -1;
	}
	if (kind == JOB_COMMIT) {
		task.key = plan->entry.key;
		task.idempotency_hash = plan->entry.idempotency_hash;
		task.fingerprint = plan->fingerprint;
		task.key_is_derived = plan->key_is_derived;
		task.replaces = plan->replaces;
		task.guard_key = plan->guard_key;
		task.guard_hash = plan->guard_hash;
	}
	return task;
}

static void
copy_item(struct submission *owner, struct item *item, const struct submit_task *task, bool batch)
{
	item->owner = owner;
	item->index = (int)(item - owner->items);
	item->batch = batch && !task->key && !task->guard_key && !task->job.kind;
	item->job = task->job;
	item->replaces = task->replaces;
	if (task->job.kind == JOB_PART)
		token_of_member(task->job.token, task->job.part->members[0].number, item->token);
	else if (task->job.kind == JOB_COMMIT)
		strcpy(item->token, task->job.token);
	item->len = task->len;
	item->priority = task->priority;
	item->class_hash = task->class_hash;
	item->key_hash = task->key_hash;
	item->idempotency_hash = task->idempotency_hash;
	item->guard_hash = task->guard_hash;
	item->fingerprint = task->fingerprint;
	item->key_is_derived = task->key_is_derived;
	item->text = arena_copy(&owner->arena, task->text, task->len);
	item->class_text = arena_string(&owner->arena, task->class_text);
	item->key = arena_string(&owner->arena, task->key);
	item->guard_key = arena_string(&owner->arena, task->guard_key);
	item->conditions = arena_alloc(&owner->arena, ((size_t)task->condition_count + 1) * sizeof *item->conditions);
	for (int i = 0; i < task->condition_count; i++) {
		item->conditions[i] = task->conditions[i];
		item->conditions[i].text = arena_string(&owner->arena, task->conditions[i].text);
		item->condition_count++;
	}
}

struct submission *
submission_new(struct submitter *s, const struct call *call)
{
	struct submission *owner = xcalloc(1, sizeof *owner);

	assert(call->kind == CALL_SUBMIT && call->submit.count >= 0);
	owner->call_id = call->id;
	owner->queue = arena_string(&owner->arena, call->submit.queue);
	owner->by = arena_string(&owner->arena, call->submit.by);
	owner->reason = arena_string(&owner->arena, call->submit.reason);
	owner->at_wall_ms = call->submit.at_wall_ms;
	owner->open = call->submit.count;
	owner->items = arena_alloc(&owner->arena, (size_t)owner->open * sizeof *owner->items);
	for (int i = 0; i < owner->open; i++)
		copy_item(owner, &owner->items[i], &call->submit.tasks[i], call->submit.batch);
	DL_APPEND(s->submissions, owner);
	return owner;
}

int64_t
submission_budget_bytes(const struct item *item)
{
	if (item->job.kind == JOB_BEGIN)
		return budget_job_bytes(item->job.plan);
	if (item->job.kind == JOB_NONE && item->key)
		return KEY_TYPICAL_BYTES;
	return 0;
}

void
submission_free(struct submission *submission)
{
	arena_free(&submission->arena);
	free(submission);
}

void
submission_answer(struct submitter *s, struct item *item, enum answer_kind kind, uint32_t seg, enum refused_code code,
    const char *text, struct plan *plan)
{
	struct submission *owner = item->owner;

	if (code == REFUSED_FULL && item->job.kind && !text && !item->forgotten)
		text = arena_printf(&plan->arena,
		    "no room for a job of %d tasks, and none of them was accepted; try again later, or "
		    "raise the queue's waiting_max (" WAITING_MAX_ADVICE "), and " RAISE_BUDGET_ADVICE,
		    item->job.plan->size);
	assert(owner->open > 0 && item == &owner->items[item->index]);
	assert(kind == ANSWER_REFUSED || item->token[0]);
	if (!item->forgotten) {
		struct answer answer = {
			.kind = kind, .call_id = owner->call_id, .index = item->index, .code = code, .text = text
		};

		if (kind != ANSWER_REFUSED || code == REFUSED_KEY)
			answer.task_id = task_id_of(owner->queue, seg, item->token);
		answer_emit(plan, &answer);
	}
	if (--owner->open > 0)
		return;
	DL_DELETE(s->submissions, owner);
	submission_free(owner);
}
