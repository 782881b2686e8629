/* SPDX-License-Identifier: Apache-2.0 */
/*
 * condition.c: applies the user requests that have a lasting effect on when or where a task starts. The effect is
 * stored as condition znodes next to the task (core/tree/condition.h). Such requests hold or release a task, migrate it
 * to a worker, change its start time, remove its dependencies, or change the concurrency limit of a job.
 *
 * A task that must be held after the loss of its worker has a hold flag in its retry record. One transaction creates
 * the hold condition and clears that flag; otherwise the task would be held again after its release.
 */
#include <assert.h>
#include <string.h>

#include "core/leader/request_apply.h"
#include "core/model/retry.h"
#include "core/tree/claim.h"
#include "core/tree/condition.h"
#include "core/tree/quarantine.h"
#include "core/tree/queue.h"
#include "core/tree/request_queue.h"

struct condition_diff {
	struct node hold;           /* the hold condition to create or delete; NODE_FOREIGN = no change */
	bool held;                  /* the task is held now, so a change means deleting the condition */
	struct node old[3], new[3]; /* the other conditions to delete and to create */
	int old_count, new_count;
};

/*
 * Adds the changes that make 'wanted' the task's only condition of this kind. If wanted is NULL, the existing one is
 * deleted.
 */
static void
want_condition(struct condition_diff *difference, const struct task *task, enum condition_kind kind,
    const struct condition *wanted)
{
	const struct condition *old = condition_find(task->conditions, kind);
	const char *queue = task->segment->queue->name;

	assert(difference->old_count < 3 && difference->new_count < 3);
	assert(!wanted || wanted->kind == kind);
	if (old && wanted && condition_same(old, wanted))
		return;
	if (old)
		difference->old[difference->old_count++] = node_condition(queue, task->segment->seg, task->token, *old);
	if (wanted)
		difference->new[difference->new_count++] =
		    node_condition(queue, task->segment->seg, task->token, *wanted);
}

/* Returns the condition znodes to create and to delete in order to fulfil the request. */
static struct condition_diff
compute_diff(const struct request_item *item)
{
	const struct rec_request *wanted = &item->request->wanted;
	const struct task *task = item->task;
	const struct condition to = { CONDITION_TO, 0, wanted->worker },
			       at = { CONDITION_AT, wanted->start_at_ms, NULL };
	const struct condition limit = { CONDITION_MAX_RUNNING, 0, item->request->max_running };
	struct condition_diff difference = { .held = condition_find(task->conditions, CONDITION_HOLD) != NULL };

	if (wanted->hold >= 0 && (wanted->hold > 0) != difference.held)
		difference.hold = node_hold(task->segment->queue->name, task->segment->seg, task->token);
	if (wanted->worker && !condition_pins(task))
		want_condition(&difference, task, to.kind, wanted->worker[0] ? &to : NULL);
	if (wanted->start_at_ms >= 0 && task->phase != TASK_CLAIMED && !task->runs)
		want_condition(&difference, task, at.kind, wanted->start_at_ms ? &at : NULL);
	if (wanted->max_running && task->is_job)
		want_condition(&difference, task, limit.kind, wanted->max_running > 0 ? &limit : NULL);
	return difference;
}

static struct condition_znode *
next_dependency(struct condition_znode *znode)
{
	while (znode && !condition_is_dependency(&znode->value))
		znode = znode->next;
	return znode;
}

/* Returns the first dependency that the request removes, or NULL. */
static struct condition_znode *
first_removed_dependency(const struct request_item *item)
{
	const struct conditions *conditions = item->task->conditions;

	return item->request->wanted.no_deps && conditions ? next_dependency(conditions->znodes) : NULL;
}

bool
condition_wanted(const struct request_item *item)
{
	const struct condition_diff difference = compute_diff(item);

	/*
	 * The worker of an assigned task may be returning it at this moment, with a flag that asks for it to be held.
	 * Releasing such a task therefore always needs a transaction, which fails if the claim is gone.
	 */
	return item->request->retry_record || difference.hold.kind || difference.old_count || difference.new_count ||
	    first_removed_dependency(item) || (item->task->phase == TASK_CLAIMED && item->request->wanted.hold == 0);
}

static struct txn *
condition_begin(struct dispatcher *d, txn_done *done)
{
	return txn_new(d, "condition", done, NULL);
}

static void
add_condition_changes(struct dispatcher *d, struct txn *txn, const struct request_item *item)
{
	const struct request *request = item->request;
	const struct condition_diff difference = compute_diff(item);
	const struct record remark = { .kind = REC_REMARK,
		.remark = { request->retry_record ? d->by : request->wanted.by,
		    request->retry_record ? "its worker was lost" : request->wanted.reason,
		    request->own ? d->wall_ms : request->wanted.at_wall_ms } };

	assert(item->out);
	txn_check(txn, task_node(item->task), ANY_VERSION);
	if (item->task->phase == TASK_CLAIMED)
		txn_check(txn, claim_node(item->task->aux.claim), ANY_VERSION);
	if (difference.hold.kind && difference.held)
		txn_delete(txn, difference.hold, ANY_VERSION);
	else if (difference.hold.kind)
		txn_create(txn, difference.hold, &remark);
	for (int i = 0; i < difference.old_count; i++)
		txn_delete(txn, difference.old[i], ANY_VERSION);
	for (int i = 0; i < difference.new_count; i++)
		txn_create(txn, difference.new[i], &remark);
	for (struct condition_znode *znode = first_removed_dependency(item); znode;
	     znode = next_dependency(znode->next))
		txn_delete(txn, condition_node(item->task->conditions, znode), ANY_VERSION);
	if (!request->retry_record)
		return;
	struct record retry = { .kind = REC_RETRY, .retry = *retry_record_get(request->retry_record) };
	retry.retry.hold = false;
	txn_set(txn, task_retry_node(item->task), request->version, &retry);
}

static void
on_conditions_changed(struct dispatcher *d, struct request_item *item)
{
	const struct condition_diff difference = compute_diff(item);
	struct task *task = item->task;
	struct segment *segment = task->segment;

	if (difference.hold.kind && difference.held)
		condition_remove(d->tree, segment, &difference.hold);
	else if (difference.hold.kind)
		condition_add(d->tree, segment, &difference.hold);
	for (int i = 0; i < difference.new_count; i++)
		condition_add(d->tree, segment, &difference.new[i]);
	for (int i = 0; i < difference.old_count; i++)
		condition_remove(d->tree, segment, &difference.old[i]);
	condition_task_known(task);
	for (const struct condition_znode *znode; (znode = first_removed_dependency(item));) {
		const struct node node = condition_node(task->conditions, znode);

		condition_remove(d->tree, segment, &node);
	}
	if (difference.hold.kind) {
		const char *held = item->request->retry_record ? "held: its worker was lost" : "held";

		plan_note(d->plan, item->request->retry_record ? NOTE_WARNING : NOTE_INFO, "task %s: %s",
		    task_id_text(d->tree, task), difference.held ? "released" : held);
	}
	request_queue_complete(item);
	if (task->phase != TASK_CLAIMED)
		task_proceed(d->tree, task);
}

static bool
condition_refused(struct dispatcher *d, struct request_item *item, const struct zk_reply *reply)
{
	const char *why = arena_printf(&d->plan->arena, "cannot hold, release or migrate it: %s", rc_word(reply->rc));

	if (item->task->phase == TASK_CLAIMED)
		return false;
	task_quarantine(d->tree, item->task, why);
	return true;
}

const struct request_action condition_work = { condition_begin, add_condition_changes, on_conditions_changed,
	condition_refused };
