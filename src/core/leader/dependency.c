/* SPDX-License-Identifier: Apache-2.0 */
/*
 * dependency.c: resolves dependencies when an awaited task (core/tree/awaited.h) has ended. Conditions that are met are
 * deleted in batches, after which their tasks can start. A task that can never start ends as skipped, and so do the
 * tasks that need it to succeed.
 *
 * The after-fail conditions of a task form one group: all named tasks must end, and one must fail. The transaction that
 * deletes the condition of a failed task turns the rest of the group into after-any conditions. So a new leader needs
 * neither the result of that task nor any other record of the failure.
 */
#include <assert.h>
#include <string.h>
#include <utlist.h>

#include "core/leader/txn.h"
#include "core/tree/awaited.h"
#include "core/tree/condition.h"
#include "core/tree/quarantine.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/request_queue.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"

#define TXN_OPS_MAX 250    /* no further task is added to a transaction with more operations than this */
#define PENDING_TXNS_MAX 8 /* the maximum number of pending transactions */

/* ---- evaluating conditions ---- */

enum action {
	ACTION_KEEP,
	ACTION_DELETE, /* the condition no longer affects the task */
	ACTION_RELAX,  /* replace after-fail with after-any */
	ACTION_SKIP,   /* the task can never start */
};

/* The state of all tasks that the after-fail conditions of one task name. */
struct after_fail {
	bool failed;  /* at least one has failed */
	bool pending; /* at least one has not ended */
};

static bool
has_ended(const struct condition_znode *znode)
{
	return znode->awaited && znode->awaited->phase == AWAITED_ENDED;
}

/* A task without a result does not count as failed: a mistyped id must not start a rollback. */
static struct after_fail
summarize_after_fail(const struct conditions *conditions)
{
	struct after_fail group = { false, false };

	for (const struct condition_znode *znode = conditions->znodes; znode; znode = znode->next) {
		if (znode->value.kind != CONDITION_AFTER_FAIL)
			continue;
		if (has_ended(znode))
			group.failed |= task_state_is_failure(znode->awaited->end);
		else
			group.pending = true;
	}
	return group;
}

static enum action
choose_action(const struct condition_znode *znode, struct after_fail group)
{
	switch (znode->value.kind) {
	case CONDITION_AFTER:
		if (has_ended(znode))
			return znode->awaited->end == STATE_DONE ? ACTION_DELETE : ACTION_SKIP;
		/*
		 * Skip the task if the one that it depends on is about to be skipped, so that a whole chain ends
		 * together.
		 */
		return znode->awaited && znode->awaited->why ? ACTION_SKIP : ACTION_KEEP;
	case CONDITION_AFTER_ANY:
		return has_ended(znode) ? ACTION_DELETE : ACTION_KEEP;
	case CONDITION_AFTER_FAIL:
		if (has_ended(znode))
			return group.failed || group.pending ? ACTION_DELETE : ACTION_SKIP;
		return group.failed ? ACTION_RELAX : ACTION_KEEP;
	default:
		return ACTION_KEEP;
	}
}

/* Returns why the condition can never be met, in the arena of the plan. */
static const char *
skip_reason(struct dispatcher *d, const struct condition_znode *znode)
{
	static const char *const words[STATES] = {
		[STATE_DONE] = "is done",
		[STATE_FAILED] = "has failed",
		[STATE_TIMEOUT] = "exceeded its time limit",
		[STATE_CANCELLED] = "was cancelled",
		[STATE_LOST] = "was lost with its worker",
		[STATE_EXPIRED] = "missed its start deadline",
		[STATE_SKIPPED] = "was skipped",
	};
	const struct awaited *awaited = znode->awaited;
	const bool after_fail = znode->value.kind == CONDITION_AFTER_FAIL;
	const char *word = awaited->end < STATES ? words[awaited->end] : NULL;

	assert(znode->awaited);
	if (awaited->why && !after_fail)
		return awaited->why;
	return arena_printf(&d->plan->arena, "%s %s%s", awaited->id,
	    word ? word : "is gone: it is not the id of a single task, or its result was removed",
	    word && after_fail ? ", and no after-fail task has failed" : "");
}

/* ---- conditions that are met ---- */

static struct node
relaxed_node(const struct conditions *conditions, const struct condition_znode *znode)
{
	struct node node = condition_node(conditions, znode);

	node.condition.kind = CONDITION_AFTER_ANY;
	return node;
}

static bool
has_condition(const struct conditions *conditions, const struct condition *condition)
{
	for (const struct condition_znode *znode = conditions->znodes; znode; znode = znode->next)
		if (condition_same(&znode->value, condition))
			return true;
	return false;
}

/* Applies the outcome of the transaction to the conditions in memory. deleted is whether the transaction succeeded. */
static void
finish_resolving(struct dispatcher *d, struct conditions *conditions, bool deleted)
{
	struct condition_znode *next;

	assert(conditions->settling);
	for (struct condition_znode *znode = conditions->znodes; znode; znode = next) {
		const struct node node = condition_node(conditions, znode), relaxed = relaxed_node(conditions, znode);

		next = znode->next;
		if (znode->relaxing && deleted)
			condition_add(d->tree, conditions->segment, &relaxed);
		if (znode->settling && deleted)
			condition_remove(d->tree, conditions->segment, &node);
		else
			znode->settling = znode->relaxing = false;
	}
	conditions->settling = false;
}

/*
 * Handles the reply for the conditions of one task. refused is whether an operation for this task made the transaction
 * fail.
 */
static void
continue_resolving(struct dispatcher *d, struct conditions *conditions, const struct zk_reply *reply, bool refused)
{
	struct segment *segment = conditions->segment;
	struct task *task = conditions->task;
	const bool parked = task && task_is_parked(task);

	finish_resolving(d, conditions, reply->rc == RC_OK);
	if (reply->rc != RC_OK)
		awaited_inspect(d->tree, conditions);
	if (reply->rc != RC_OK && (refused || reply->refused.item < 0)) {
		conditions->not_before_ms = d->now_ms + RETRY_PAUSE_MS;
		/* the condition was deleted by hand, or by a transaction whose reply was lost */
		read_want(d->tree, segment->list);
	}
	condition_free_if_empty(d->tree, conditions);
	if (reply->rc == RC_OK && parked)
		task_proceed(d->tree, task);
	else if (refused && parked && reply->rc != RC_NONODE)
		task_quarantine(d->tree, task,
		    arena_printf(&d->plan->arena, "cannot delete a start condition that is already met: %s",
			rc_word(reply->rc)));
}

static void
on_resolved(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	assert(d->rules.dependency.pending > 0);
	d->rules.dependency.pending--;
	for (int i = 0; i < txn->item_count; i++) {
		struct conditions *conditions = txn->items[i];
		struct segment *segment = conditions->segment;

		assert(segment->refs > 0);
		continue_resolving(d, conditions, reply, i == reply->refused.item);
		segment->refs--;
		segment_changed(d->tree, segment);
	}
}

/*
 * Adds the deletion of the task's met conditions to *txn, starting a new transaction if necessary. Returns false if too
 * many transactions are pending.
 */
static bool
delete_met_conditions(struct dispatcher *d, struct txn **txn, struct conditions *conditions, struct after_fail group)
{
	assert(!conditions->settling);
	assert(conditions->task && task_is_parked(conditions->task));
	assert(d->rules.dependency.pending <= PENDING_TXNS_MAX);
	if (!*txn || (*txn)->multi->op_count > TXN_OPS_MAX) {
		if (d->rules.dependency.pending == PENDING_TXNS_MAX)
			return false;
		*txn = txn_new(d, "settle", on_resolved, NULL);
		d->rules.dependency.pending++;
	}
	txn_item(*txn, conditions);
	for (struct condition_znode *znode = conditions->znodes; znode; znode = znode->next) {
		const enum action action = choose_action(znode, group);
		const struct node relaxed = relaxed_node(conditions, znode);

		if (action == ACTION_KEEP)
			continue;
		znode->settling = true;
		znode->relaxing = action == ACTION_RELAX && !has_condition(conditions, &relaxed.condition);
		if (znode->relaxing)
			txn_create(*txn, relaxed, NULL);
		txn_delete(*txn, condition_node(conditions, znode), ANY_VERSION);
	}
	conditions->settling = true;
	conditions->segment->refs++;
	return true;
}

/* ---- dependent tasks ---- */

static const struct condition_znode *
find_action(const struct conditions *conditions, struct after_fail group, enum action action)
{
	const struct condition_znode *znode = conditions->znodes;

	while (znode && choose_action(znode, group) != action)
		znode = znode->next;
	return znode;
}

const char *
dependency_find_unmet(const struct task *task)
{
	const struct conditions *conditions = task->conditions;
	const struct condition_znode *znode =
	    conditions ? find_action(conditions, summarize_after_fail(conditions), ACTION_SKIP) : NULL;

	return znode ? znode->awaited->id : NULL;
}

/*
 * Skips the task if it can never start, and otherwise deletes its met conditions. A task that is busy with another
 * operation is left alone; task_proceed() queues it for this rule again. Returns false if too many transactions are
 * pending.
 */
static bool
resolve_task(struct dispatcher *d, struct txn **txn, struct conditions *conditions)
{
	const struct queue *queue = conditions->segment->queue;
	const struct after_fail group = summarize_after_fail(conditions);
	const struct condition_znode *unsatisfiable = find_action(conditions, group, ACTION_SKIP);
	struct task *task = conditions->task;

	if (!task || !task_is_parked(task) || request_queue_pending(task) || conditions->settling ||
	    queue->marking_deleted || queue->delete_force)
		return true;
	if (!unsatisfiable)
		return !find_action(conditions, group, ACTION_DELETE) ||
		    delete_met_conditions(d, txn, conditions, group);
	const char *why = skip_reason(d, unsatisfiable);
	task_end(d->tree, task, STATE_SKIPPED, why);
	awaited_mark_unstartable(d->tree, task, why);
	return true;
}

void
dependency_run(struct dispatcher *d)
{
	struct txn *txn = NULL;

	for (struct conditions *conditions = d->tree->unsettled, *next; conditions; conditions = next) {
		if (conditions->not_before_ms > d->now_ms) {
			plan_wake(d->plan, conditions->not_before_ms);
			next = conditions->unsettled_next;
			continue;
		}
		if (!resolve_task(d, &txn, conditions))
			return;
		/* read this late, because resolve_task() may have extended the list */
		next = conditions->unsettled_next;
		awaited_inspected(d->tree, conditions);
	}
}
