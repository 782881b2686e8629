/* SPDX-License-Identifier: Apache-2.0 */
/*
 * migrate.c: moves a task to the worker that its "to" condition names (core/tree/condition.h). The condition is deleted
 * when that worker has the task, cannot run it, or has been gone for LOST_AFTER_MS.
 *
 * Such a task is assigned only to the target worker, and before all other tasks. If it is running elsewhere, it
 * continues until the target has room. Its worker is then ordered to stop and return it, which does not use up an
 * attempt, and the room is reserved in the meantime. A task is therefore never stopped for a worker that cannot take
 * it. An at-most-once task is returned only if it has not started.
 *
 * A new leader continues from the condition, and does not repeat an order that already exists.
 */
#include <assert.h>
#include <string.h>
#include <utlist.h>

#include "core/leader/txn.h"
#include "core/tree/claim.h"
#include "core/tree/class.h"
#include "core/tree/condition.h"
#include "core/tree/match.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"
#include "core/tree/worker.h"

/* ---- deleting the condition ---- */

static struct node
move_node(const struct conditions *conditions)
{
	assert(conditions->moves);
	return node_condition(conditions->segment->queue->name, conditions->segment->seg, conditions->token,
	    *condition_find(conditions, CONDITION_TO));
}

static void
on_ended(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct segment *segment = txn->owner;

	assert(segment->refs > 0);
	segment->refs--;
	for (int i = 0; i < txn->item_count; i++) {
		struct conditions *conditions = txn->items[i];
		struct task *task = conditions->task;

		assert(conditions->out);
		conditions->out = false;
		if (reply->rc != RC_OK) {
			conditions->not_before_ms = d->now_ms + RETRY_PAUSE_MS;
			d->rules.migrate.check_ms = 0;
			read_want(d->tree, segment->list); /* the condition may have been deleted or replaced */
			condition_free_if_empty(d->tree, conditions);
		} else if (conditions->moves) { /* otherwise a listing has already removed the condition */
			const struct node to = move_node(conditions);

			condition_remove(d->tree, segment, &to);
		} else {
			condition_free_if_empty(d->tree, conditions);
		}
		if (task && task->phase == TASK_BOUND)
			task_proceed(d->tree, task);
	}
	segment_changed(d->tree, segment);
}

static void
migrate_end(struct dispatcher *d, struct conditions *conditions)
{
	assert(!conditions->out);

	struct segment *segment = conditions->segment;
	struct txn *txn = txn_new(d, "condition", on_ended, segment);

	txn_item(txn, conditions);
	txn_delete(txn, move_node(conditions), ANY_VERSION);
	conditions->out = true;
	segment->refs++;
}

/* Makes sure that the migrations are checked again no later than the time ms. */
static void
schedule_check(struct dispatcher *d, int64_t ms)
{
	if (ms < d->rules.migrate.check_ms)
		d->rules.migrate.check_ms = ms;
}

/* Returns why the migration is finished or impossible, as text for the log, or NULL if it is still in progress. */
static const char *
move_end_reason(struct dispatcher *d, struct conditions *conditions)
{
	const struct task *task = conditions->task;
	const char *name = condition_bound_worker(task);
	const struct worker *to = match_worker(d->tree, name);
	const struct claim *claim = task->phase == TASK_CLAIMED ? task->aux.claim : NULL;
	const char *what = NULL;

	assert(conditions->moves);
	if (claim && claim->phase == CLAIM_HELD && !strcmp(claim->worker->name, name))
		return "complete";
	if (to) {
		enum refusal refusal =
		    task->class->round.known ? place_match(&task->class->round.place, &to->place, &what) : REFUSAL_NONE;

		conditions->gone_ms = 0;
		if (refusal == REFUSAL_NONE)
			return NULL;
		return arena_printf(&d->plan->arena, "abandoned: the worker does not meet the task's requirements%s%s",
		    what ? ": " : "", what ? what : "");
	}
	if (!conditions->gone_ms)
		conditions->gone_ms = d->now_ms;
	schedule_check(d, conditions->gone_ms + LOST_AFTER_MS);
	return d->now_ms - conditions->gone_ms >= LOST_AFTER_MS
	    ? "abandoned: the worker is gone; the task may run anywhere"
	    : NULL;
}

void
migrate_run(struct dispatcher *d)
{
	struct conditions *conditions;

	if (!d->tree->workers_ready || !d->tree->moves)
		return;
	if (!d->tree->place_due && d->now_ms < d->rules.migrate.check_ms) {
		plan_wake(d->plan, d->rules.migrate.check_ms);
		return;
	}
	d->rules.migrate.check_ms = NEVER;
	DL_FOREACH (d->tree->moves, conditions) {
		if (conditions->not_before_ms > d->now_ms)
			schedule_check(d, conditions->not_before_ms);
		const bool now = !conditions->out && conditions->not_before_ms <= d->now_ms &&
		    conditions->segment->queue->ready && conditions->task && conditions->task->phase != TASK_ENDING;
		const char *why = now ? move_end_reason(d, conditions) : NULL;
		if (!why)
			continue;
		plan_note(d->plan, NOTE_INFO, "task %s: migration to worker %s %s",
		    task_id_text(d->tree, conditions->task), condition_bound_worker(conditions->task), why);
		migrate_end(d, conditions);
	}
	plan_wake(d->plan, d->rules.migrate.check_ms);
}

void
migrate_recall(struct tree *tree, struct task *task)
{
	enum verb verb = task->class->mode == MODE_AT_MOST_ONCE ? VERB_RELEASE : VERB_REQUEUE;

	assert(tree->leader);
	assert(task->phase != TASK_CLAIMED || task->aux.claim->phase == CLAIM_HELD);
	if (task->phase == TASK_CLAIMED && !(task->aux.claim->orders & (1 << verb | 1 << VERB_KILL)))
		order_claim(tree->leader, task->aux.claim, verb, "moved");
}
