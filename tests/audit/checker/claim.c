/* SPDX-License-Identifier: Apache-2.0 */
/*
 * claim.c: checks the creation and deletion of claims, and retry records; see claim.h.
 */
#include "tests/audit/checker/claim.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "tests/audit/checker/candidate.h"
#include "tests/audit/checker/condition.h"
#include "tests/audit/checker/finding.h"
#include "tests/audit/checker/job.h"
#include "tests/audit/checker/ledger.h"
#include "tests/audit/checker/order.h"
#include "tests/audit/checker/queue.h"
#include "tests/audit/checker/range.h"
#include "tests/audit/checker/record.h"
#include "tests/audit/checker/session.h"
#include "tests/audit/checker/task.h"
#include "tests/audit/checker/worker.h"

static int
fence_order(struct fence a, struct fence b)
{
	if (a.leader != b.leader)
		return a.leader < b.leader ? -1 : 1;
	return a.counter < b.counter ? -1 : a.counter > b.counter;
}

/* Returns true if the transaction has a matching change for the same worker incarnation as the node "of". */
static bool
has_worker_change(const struct step *step, enum change_kind change_kind, enum node_kind kind, const struct node *of)
{
	for (int i = 0; i < step->txn->count; i++)
		if (step->txn->changes[i].kind == change_kind && step->nodes[i].kind == kind &&
		    strcmp(step->nodes[i].worker, of->worker) == 0 && strcmp(step->nodes[i].inc, of->inc) == 0)
			return true;
	return false;
}

/* Handles a claim for an unknown task. Unless the log began with an empty tree, assume that the task predates it. */
static void
assume_existing(struct audit *audit, struct task *task, const struct node *node)
{
	if (task->known)
		return;
	task->known = true;
	task->name = node->task;
	if (audit->totals.whole)
		return;
	task->in_tasks = 1;
	audit->totals.preexisting++;
}

/* ---- claim creation ---- */

static void
check_delay(struct step *step, const struct task *task)
{
	const int64_t left_ms = task->retry_ms + task->delay_ms - step->txn->wall_ms;

	if (task->delay_ms && task->retry_zxid >= step->audit->clock_zxid && left_ms > CLOCK_GRACE_MS &&
	    left_ms > task->delay_ms / 20)
		finding_fault(step, "I4", "task %s is assigned %.1f s before its delay is over", audit_task_id(task),
		    (double)left_ms / 1000);
}

/* I10: fencing tokens must increase for each task, for each worker, and from one leader to the next. */
static void
check_fence(struct step *step, const struct task *task, struct worker *worker, struct fence fence)
{
	struct audit *audit = step->audit;
	struct fence last = { .leader = audit->last_leader };
	char text[33], before[33];

	if (task->claims_ever && fence_order(fence, task->last_fence) <= 0)
		last = task->last_fence;
	else if (fence_order(fence, worker->last_fence) <= 0)
		last = worker->last_fence;
	fence_write(fence, text);
	fence_write(last, before);
	if (fence_order(fence, last) <= 0)
		finding_fault(step, "I10", "task %s gets fencing token %s, which is not greater than %s",
		    audit_task_id(task), text, before);
	if (step->good && audit->lowest && audit->lowest->fence && fence.leader != audit->lowest->fence)
		finding_fault(step, "I10", "fencing token %s of task %s does not belong to the assigning leader", text,
		    audit_task_id(task));
	worker->last_fence = fence;
	if (fence.leader > audit->last_leader)
		audit->last_leader = fence.leader;
}

static bool
is_same_name(const struct task_name *a, const struct task_name *b)
{
	return a->priority == b->priority && a->whole == b->whole && a->job == b->job &&
	    a->class_hash == b->class_hash && a->key_hash == b->key_hash && a->seq == b->seq;
}

static void
check_assigned(struct step *step, const struct change *change, const struct node *node, struct task *task,
    struct worker *worker)
{
	if (step->actor != ACTOR_LEADER) {
		session_by_hand(step, &task->by_hand, "I6", change->path, "created");
		return;
	}
	if (!has_worker_change(step, CHANGE_CHECK, NODE_LIVE, node))
		finding_fault(step, "I4", "task %s is assigned to %s without a check of the worker's live- znode",
		    audit_task_id(task), worker->key);
	if (task->born && !task->by_hand && !is_same_name(&task->name, &node->task))
		finding_fault(step, "I4", "%s does not contain the current name of its task's znode", change->path);
	if (node->n <= worker->highest_n)
		finding_fault(step, "I4", "claim number %llu is used again in %s", (unsigned long long)node->n,
		    worker->key);
	if (task->runs_known && node->run != task->runs + 1 && !task->by_hand)
		finding_fault(step, "I4", "task %s is assigned as attempt %u after %u recorded attempts",
		    audit_task_id(task), node->run, task->runs);
	condition_check_claim(step, task, node);
	job_check_claim(step, task, node);
	check_delay(step, task);
	check_fence(step, task, worker, node->fence);
}

static void
count_assigned(struct step *step, struct task *task)
{
	struct audit_totals *totals = &step->audit->totals;

	totals->claims++;
	step->claimed = true;
	totals->again += ++task->claims_ever == 2;
}

static void
claim_assigned(struct step *step, const struct change *change, const struct node *node)
{
	struct audit *audit = step->audit;
	struct task *task = task_touch(audit, node);
	struct worker *worker = worker_get(audit, node->worker, node->inc);

	check_assigned(step, change, node, task, worker);
	assume_existing(audit, task, node);
	count_assigned(step, task);
	if (task_claim(audit, change->path))
		return;
	struct claim *claim = xcalloc(1, sizeof *claim);
	claim->path = xstrdup(change->path);
	claim->task = task;
	claim->next = task->claims;
	task->claims = claim;
	task->last_fence = node->fence;
	HASH_ADD_KEYPTR(hh, audit->claims, claim->path, strlen(claim->path), claim);
	worker->claims++;
	worker->idle_ms = 0;
	if (node->n > worker->highest_n)
		worker->highest_n = node->n;
	order_claimed(step, task);
	ledger_assigned(step, task, node);
}

/* ---- claim deletion ---- */

static bool
ends_here(const struct step *step, const struct node *node)
{
	return step_find_same(step, CHANGE_CREATE, NODE_RESULT, node);
}

/* Returns the task's retry record if this transaction writes it, or NULL. */
static const struct node *
find_retry_record(const struct step *step, const struct node *node)
{
	const struct node *made = step_find_same(step, CHANGE_CREATE, NODE_RETRY, node);

	return made ? made : step_find_same(step, CHANGE_SET, NODE_RETRY, node);
}

/* I11: a claim is revoked from a lost worker only after the worker's lease has expired. */
static void
check_revoked(struct step *step, const struct node *node, const struct task *task, const struct worker *worker)
{
	const int64_t since_ms = worker && worker->lost_zxid ? step->txn->wall_ms - worker->lost_ms : 0;
	const int64_t grace_ms =
	    worker && worker->lost_after_ms < 10 * CLOCK_GRACE_MS ? worker->lost_after_ms / 10 : CLOCK_GRACE_MS;

	if (!worker)
		return;
	if (worker->lives)
		finding_fault(step, "I11", "task %s is revoked from %s, which still has a session", audit_task_id(task),
		    worker->key);
	else if (!has_worker_change(step, CHANGE_CHECK, NODE_ASSIGNMENT, node))
		finding_fault(step, "I11", "task %s is revoked from %s without a check of its report",
		    audit_task_id(task), worker->key);
	else if (task_mode(step->audit, task) != MODE_OVERLAP && worker->lost_zxid && worker->lost_after_ms &&
	    worker->lost_zxid >= step->audit->clock_zxid && since_ms < worker->lost_after_ms - grace_ms)
		finding_fault(step, "I11",
		    "task %s is revoked from %s %.1f s after its session ended, but its lease is %.1f s",
		    audit_task_id(task), worker->key, (double)since_ms / 1000, (double)worker->lost_after_ms / 1000);
}

static bool
deleted_by_worker(const struct step *step, const struct node *node, const struct worker *worker)
{
	if (step->actor != ACTOR_WORKER && step->actor != ACTOR_LEFT)
		return false;
	if (step->worker && strcmp(step->worker->name, node->worker) != 0)
		return false;
	/* A worker may also delete the claims of its earlier incarnation, once that has no session. */
	return step->worker == worker || !worker || !worker->lives;
}

/* I9: an at-most-once task that was marked as started must not become waiting again. */
static void
check_at_most_once(struct step *step, const struct task *task, const struct claim *claim, const struct worker *worker,
    bool by_leader)
{
	/* The worker itself may return a marked task, because it knows when the process failed to start. */
	if (claim->version > 0 && task_mode(step->audit, task) == MODE_AT_MOST_ONCE &&
	    (by_leader || step->worker != worker))
		finding_fault(step, "I9", "at-most-once task %s is requeued after it was marked as started",
		    audit_task_id(task));
}

static void
check_deleted(struct step *step, const struct change *change, const struct node *node, struct task *task,
    const struct claim *claim, const struct worker *worker)
{
	const bool ends = ends_here(step, node), by_leader = step->actor == ACTOR_LEADER;
	const bool task_deleted = step_find_same(step, CHANGE_DELETE, NODE_TASK, node) != NULL;
	const bool stays = !ends && !task_deleted && (task->in_tasks || !task->known);

	if (by_leader) {
		check_revoked(step, node, task, worker);
		if (stays && !find_retry_record(step, node))
			finding_fault(step, "I4", "task %s is revoked from %s, but its attempt is not recorded",
			    audit_task_id(task), worker ? worker->key : node->worker);
	} else if (!deleted_by_worker(step, node, worker)) {
		if (step->actor == ACTOR_WORKER)
			finding_fault(step, "I7", "%s is deleted by worker %s", change->path, step->worker->key);
		else
			session_by_hand(step, &task->by_hand, "I7", change->path, "deleted");
		return;
	}
	step->audit->totals.revoked += !ends && by_leader;
	step->audit->totals.returned += !ends && !by_leader;
	if (claim && stays)
		check_at_most_once(step, task, claim, worker, by_leader);
}

static void
claim_drop(struct audit *audit, struct claim *claim)
{
	struct claim **at = &claim->task->claims;

	while (*at != claim)
		at = &(*at)->next;
	*at = claim->next;
	audit_range_remove_claim(audit, claim);
	HASH_DEL(audit->claims, claim);
	free(claim->path);
	free(claim);
}

void
claim_forget(struct audit *audit, struct task *task)
{
	while (task->claims)
		claim_drop(audit, task->claims);
}

static void
handle_deleted(struct step *step, const struct change *change, const struct node *node)
{
	struct task *task = task_touch(step->audit, node);
	struct claim *claim = task_claim(step->audit, change->path);
	struct worker *worker = claim ? worker_find(step->audit, node->worker, node->inc)
				      : worker_get(step->audit, node->worker, node->inc);

	if (!claim)
		assume_existing(step->audit, task, node);
	check_deleted(step, change, node, task, claim, worker);
	ledger_taken(step, task, node);
	if (!claim)
		return;
	if (worker && worker->claims && --worker->claims == 0 && !worker->lives)
		worker->idle_ms = step->txn->wall_ms;
	claim_drop(step->audit, claim);
}

/* Checks a write to a claim, by which the worker marks it as started or reports progress. */
static void
claim_marked(struct step *step, const struct change *change, const struct node *node)
{
	struct task *task = task_touch(step->audit, node);
	struct claim *claim = task_claim(step->audit, change->path);

	if (step->actor != ACTOR_WORKER)
		session_by_hand(step, &task->by_hand, "I7", change->path, "changed");
	else if (strcmp(step->worker->name, node->worker) != 0 ||
	    !has_worker_change(step, CHANGE_CHECK, NODE_LIVE, node))
		finding_fault(step, "I7", "%s is marked as started by worker %s", change->path, step->worker->key);
	if (claim)
		claim->version = change->version;
}

void
claim_changed(struct step *step, const struct change *change, const struct node *node)
{
	if (node->kind == NODE_ORDER) {
		struct worker *worker = worker_get(step->audit, node->worker, node->inc);

		if (change->kind == CHANGE_CREATE)
			worker->orders++;
		else if (change->kind == CHANGE_DELETE && worker->orders)
			worker->orders--;
		if (change->kind == CHANGE_CREATE && step->actor != ACTOR_LEADER)
			session_by_hand(step, NULL, "I6", change->path, "created");
	} else if (change->kind == CHANGE_CREATE) {
		claim_assigned(step, change, node);
	} else if (change->kind == CHANGE_DELETE) {
		handle_deleted(step, change, node);
	} else if (node->range_size <= 1) {
		claim_marked(step, change, node);
	} else if (step->actor == ACTOR_WORKER) {
		finding_fault(step, "I4", "%s is marked as started, although it claims several tasks", change->path);
	} else {
		session_by_hand(step, NULL, "I7", change->path, "changed");
	}
}

/* ---- retry records ---- */

void
claim_retry(struct step *step, const struct change *change, const struct node *node)
{
	struct task *task = task_touch(step->audit, node);
	const struct node *claim = step_find_same(step, CHANGE_DELETE, NODE_CLAIM, node);
	const json_t *record = record_read(step->audit, change);
	double number;

	if (change->kind == CHANGE_DELETE) {
		if (step->actor != ACTOR_LEADER && step->actor != ACTOR_WORKER)
			session_by_hand(step, &task->by_hand, "I7", change->path, "deleted");
		task->has_retry_record = task->hold_wanted = false;
		return;
	}
	task->has_retry_record = true;
	const bool runs_there = record_number(record, "runs", &number) && number >= 0 && number < UINT32_MAX;
	const bool held = condition_takes_hold(step, task, node) && (!task->runs_known || number == (double)task->runs);
	task->runs_known = runs_there;
	task->hold_wanted = json_is_true(json_object_get(record, "hold"));
	if (step->actor != ACTOR_LEADER && step->actor != ACTOR_WORKER)
		session_by_hand(step, &task->by_hand, "I7", change->path, "written");
	else if (!claim && !held)
		finding_fault(step, "I4", "an attempt of %s is recorded, but none of its claims ends",
		    audit_task_id(task));
	else if (claim && task->runs_known && number != (double)claim->run)
		finding_fault(step, "I4", "%.0f attempts of %s are recorded when attempt %u ends", number,
		    audit_task_id(task), claim->run);
	task->runs = task->runs_known ? (uint32_t)number : 0;
	task->retry_ms = step->txn->wall_ms;
	task->retry_zxid = step->txn->zxid;
	task->delay_ms =
	    record_number(record, "delay", &number) && number > 0 && number < 1e9 ? (int64_t)(number * 1000) : 0;
}

/* ---- checks after the transaction ---- */

void
claim_check(struct step *step, struct task *task)
{
	if (task->claims && task->claims->next && !task->by_hand)
		session_fault(step, "I4", "task %s has two claims: %s and %s", audit_task_id(task), task->claims->path,
		    task->claims->next->path);
	if (task->claims && !task->in_tasks && !task->by_hand && task->known)
		session_fault(step, "I4", "%s claims a task that is not in tasks", task->claims->path);
	if (task->claims && task->held_now)
		finding_fault(step, "I4", "task %s is held while it is claimed", audit_task_id(task));
	if (task->in_tasks && task->just_created && !task->claims && !task->claims_ever && !task->by_hand &&
	    !task->requested && !task->in_job)
		order_wait(step->audit, task);
	if (!task->in_tasks || task->claims || task->requested || task->by_hand)
		order_leave(task);
	order_count(step->audit, task);
}

/* Returns the kind of znode that remains for a task that ended before since_ms, or NULL if there is none. */
static const char *
find_leftover(const struct task *task, int64_t since_ms)
{
	if (task->in_tasks || !task->ended_ms || task->ended_ms >= since_ms || task->by_hand)
		return NULL;
	if (task->has_retry_record)
		return "retry record";
	if (task->conditions)
		return "condition";
	return task->asked_ms && task->asked_ms < since_ms ? "request" : NULL;
}

void
claim_end(struct audit *audit)
{
	for (const struct task *task = audit->tasks; task; task = task->hh.next) {
		const char *left = find_leftover(task, audit->now_ms - LEFT_GRACE_MS);

		if (left && queue_segment(audit, task->key.queue, task->key.seg)->exists)
			finding_end(audit, "I20", task->ended_zxid, "task %s has ended, but its %s was not removed",
			    audit_task_id(task), left);
	}
}
