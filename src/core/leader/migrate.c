/* SPDX-License-Identifier: Apache-2.0 */
/*
 * migrate.c: tasks that are to run on one worker, because a condition says so (core/tree/condition.h). It stands until
 * that worker has the task, or has been gone for long.
 *
 * Such a task is given to that worker alone, before all others. One that another worker has goes on there until there
 * is room for it: then its worker is told to stop it and give it back, which uses no attempt, and the room is kept
 * meanwhile. So a task never stops for a worker that cannot take it. What may run only once is given back only if it
 * has not started.
 *
 * A new leader finds the condition and goes on, and an order that is there already is not given a second time.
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

/* ---- the end of a condition ---- */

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
			read_want(d->tree, segment->list); /* it may be gone, or another one is there */
			condition_tidy(d->tree, conditions);
		} else if (conditions->moves) { /* else a listing has told it before */
			const struct node to = move_node(conditions);

			condition_remove(d->tree, segment, &to);
		} else {
			condition_tidy(d->tree, conditions);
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

/* The moves are looked at again then, or earlier, when something has changed. */
static void
schedule_check(struct dispatcher *d, int64_t ms)
{
	if (ms < d->rules.migrate.check_ms)
		d->rules.migrate.check_ms = ms;
}

/* Why the task is not for that worker any more, or NULL. */
static const char *
abort_reason(struct dispatcher *d, struct conditions *conditions)
{
	const struct task *task = conditions->task;
	const char *name = condition_to(task);
	const struct worker *to = match_worker(d->tree, name);
	const struct claim *claim = task->phase == TASK_CLAIMED ? task->aux.claim : NULL;
	const char *what = NULL;

	assert(conditions->moves && conditions->task);
	if (claim && claim->phase == CLAIM_HELD && !strcmp(claim->worker->name, name))
		return "has moved there";
	if (to) {
		enum refusal refusal =
		    task->class->round.known ? place_match(&task->class->round.place, &to->place, &what) : REFUSAL_NONE;

		conditions->gone_ms = 0;
		return refusal == REFUSAL_NONE
		    ? NULL
		    : arena_printf(&d->plan->arena, "does not move there: that worker cannot run it: %s %s",
			  refusal_word(refusal), what ? what : "");
	}
	if (!conditions->gone_ms)
		conditions->gone_ms = d->now_ms;
	schedule_check(d, conditions->gone_ms + LOST_AFTER_MS);
	return d->now_ms - conditions->gone_ms >= LOST_AFTER_MS ? "may run anywhere again: that worker is gone" : NULL;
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
		const char *why = now ? abort_reason(d, conditions) : NULL;
		if (!why)
			continue;
		plan_note(d->plan, NOTE_INFO, "task %s: was for worker %s: %s", task_words(d->tree, conditions->task),
		    condition_to(conditions->task), why);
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
