/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task_state.c: checks the creation and deletion of tasks and results; see task_state.h.
 */
#include "tests/audit/checker/task_state.h"

#include <stdlib.h>
#include <string.h>

#include "tests/audit/checker/claim.h"
#include "tests/audit/checker/client_log.h"
#include "tests/audit/checker/condition.h"
#include "tests/audit/checker/finding.h"
#include "tests/audit/checker/job.h"
#include "tests/audit/checker/ledger.h"
#include "tests/audit/checker/order.h"
#include "tests/audit/checker/queue.h"
#include "tests/audit/checker/record.h"
#include "tests/audit/checker/session.h"
#include "tests/audit/checker/task.h"
#include "tests/audit/checker/worker.h"

/* ---- tasks ---- */

/* Returns true if this transaction replaces the task's znode under a new name, which is how its priority changes. */
static bool
is_rename(const struct step *step, const struct task *task, const struct node *node)
{
	return task->just_deleted && task->name.seq == node->task.seq &&
	    task->name.class_hash == node->task.class_hash && task->name.key_hash == node->task.key_hash &&
	    step_find_same(step, CHANGE_DELETE, NODE_TASK, node);
}

static struct batch *
batch_of(struct audit *audit, const struct node *node)
{
	char name[TOKEN_MAX + 1];

	if (node->task.whole || !token_is_batch(node->task.token, name, NULL))
		return NULL;
	return queue_batch(queue_segment(audit, node->queue, node->seg), name);
}

static void
check_renamed(struct step *step, struct task *task, const struct node *node)
{
	if (step->actor != ACTOR_LEADER)
		session_by_hand(step, &task->by_hand, "I6", audit_task_id(task), "renamed");
	if (task->claims && !task->by_hand)
		finding_fault(step, "I4", "task %s is changed while it is claimed", audit_task_id(task));
	task->name = node->task;
}

static void
count_accepted(struct step *step, struct task *task, const struct node *node, const struct change *change)
{
	struct audit *audit = step->audit;

	task->name = node->task;
	task->created_zxid = step->txn->zxid;
	task->created_ms = step->txn->wall_ms;
	task->runs_known = true;
	audit->totals.accepted++;
	task->requested |= step->actor == ACTOR_IMPORT; /* exempt imported tasks from the order check */
	struct segment *segment = queue_segment(audit, node->queue, node->seg);
	if (node->task.seq < segment->last_seq)
		session_by_hand(step, &task->by_hand, "I18", change->path,
		    "created with a lower sequence number than an earlier task");
	else
		segment->last_seq = (int64_t)node->task.seq + 1;
	if (step->actor != ACTOR_IMPORT && !token_is_member(node->task.token, NULL, NULL))
		client_log_accepted(step, node, change, task);
	queue_check_open(step, change, node, &task->by_hand);
}

static void
task_created(struct step *step, const struct change *change, const struct node *node, struct task *task)
{
	struct batch *batch = batch_of(step->audit, node);
	struct segment *segment = queue_segment(step->audit, node->queue, node->seg);

	if (batch)
		batch->refs++;
	segment->live++;
	if (is_rename(step, task, node)) {
		check_renamed(step, task, node);
	} else if (task->born || task->results) {
		if (!task->by_hand)
			finding_add(step, session_blame_duplicate(step), "I3", "task %s is created a second time",
			    audit_task_id(task));
		task->by_hand |= session_blame_duplicate(step) == BLAME_HAND;
	} else {
		count_accepted(step, task, node, change);
	}
	if (batch && !batch->exists && segment->known && !task->by_hand)
		session_fault(step, "I3", "task %s has its payload in a batch that does not exist",
		    audit_task_id(task));
	task->in_tasks++;
	task->born = task->known = true;
	task->just_created = true;
}

static void
task_deleted(struct step *step, const struct change *change, const struct node *node, struct task *task)
{
	struct batch *batch = batch_of(step->audit, node);
	struct segment *segment = queue_segment(step->audit, node->queue, node->seg);

	if (batch && batch->refs > 0)
		batch->refs--;
	if (segment->live > 0)
		segment->live--;
	if (task->in_tasks)
		task->in_tasks--;
	task->known = true;
	task->just_deleted = true;
	if (step->actor == ACTOR_LEADER && queue_may_be_deleted(step->audit, node->queue)) {
		task->removed = true;
	} else if (step->actor == ACTOR_LEADER && job_is_abandoned(step->audit, task) &&
	    !step_find_same(step, CHANGE_CREATE, NODE_TASK, node) &&
	    !step_find_same(step, CHANGE_CREATE, NODE_RESULT, node)) {
		task->removed = true;
	} else if (step->actor != ACTOR_LEADER && step->actor != ACTOR_WORKER) {
		session_by_hand(step, &task->by_hand, "I7", change->path, "deleted");
	}
}

void
task_state_changed(struct step *step, const struct change *change, const struct node *node)
{
	struct task *task = task_touch(step->audit, node);

	if (change->kind == CHANGE_CREATE) {
		task_created(step, change, node, task);
	} else if (change->kind == CHANGE_DELETE) {
		task_deleted(step, change, node, task);
	} else {
		if (step->actor != ACTOR_LEADER)
			session_by_hand(step, &task->by_hand, "I6", change->path, "changed");
		else if (task->claims)
			finding_fault(step, "I4", "task %s is changed while it is claimed", audit_task_id(task));
	}
}

/* ---- results ---- */

/* I7: a result is written by the incarnation that holds the claim. I10: it names the attempt of that claim. */
static void
check_result_author(struct step *step, const struct change *change, const struct node *node, struct task *task)
{
	const struct node *claim = step_find_same(step, CHANGE_DELETE, NODE_CLAIM, node);
	char fence[40], text[33];
	double attempt;

	if (step->actor == ACTOR_LEADER)
		return;
	if (step->actor != ACTOR_WORKER) {
		session_by_hand(step, &task->by_hand, "I7", change->path, "written");
		return;
	}
	if (!claim || worker_find(step->audit, claim->worker, claim->inc) != step->worker) {
		finding_fault(step, "I7", "task %s ends without its claim being deleted by its worker",
		    audit_task_id(task));
		return;
	}
	const json_t *record = record_read(step->audit, change);
	fence_write(claim->fence, text);
	if (record_string(record, "fence", fence, sizeof fence) && strcmp(fence, text) != 0)
		finding_fault(step, "I10", "the result of %s has fencing token %s, but its claim has %s",
		    audit_task_id(task), fence, text);
	if (record_number(record, "attempt", &attempt) && attempt != (double)claim->run)
		finding_fault(step, "I10", "the result of %s has attempt %.0f, but its claim has %u",
		    audit_task_id(task), attempt, claim->run);
}

/* Returns true if the result is a failure, and the transaction records that an inbox entry has become its task. */
static bool
is_rejection(struct step *step, const struct change *result, const struct task *task)
{
	char text[ID_MAX + 1];

	if (!record_string(record_read(step->audit, result), "state", text, sizeof text) || strcmp(text, "failed") != 0)
		return false;
	for (int i = 0; i < step->txn->count; i++)
		if (step->nodes[i].kind == NODE_MOVED_TASK && step->txn->changes[i].kind != CHANGE_DELETE &&
		    record_string(record_read(step->audit, &step->txn->changes[i]), "id", text, sizeof text) &&
		    strcmp(text, audit_task_id(task)) == 0)
			return true;
	return false;
}

static void
result_created(struct step *step, const struct change *change, const struct node *node, struct task *task)
{
	struct audit_totals *totals = &step->audit->totals;
	const bool from_inbox = !task->known && is_rejection(step, change, task);

	if (task->results++)
		session_fault(step, "I5", "task %s gets a second result", audit_task_id(task));
	if (from_inbox) {
		totals->accepted++;
		client_log_rejected(step, change);
	}
	if (!task->known && !from_inbox && totals->whole && step->actor != ACTOR_IMPORT) {
		if (session_blame(step) == BLAME_ZKQ)
			finding_fault(step, "I3", "task %s gets a result, but was never accepted", audit_task_id(task));
	} else if (!task->known && !from_inbox) {
		totals->preexisting++;
	}
	check_result_author(step, change, node, task);
	task->done = true;
	task->known = true;
	task->state[0] = '\0';
	record_string(record_read(step->audit, change), "state", task->state, sizeof task->state);
	task->ended_ms = step->txn->wall_ms;
	task->ended_zxid = step->txn->zxid;
	if (step->actor == ACTOR_WORKER && step->worker)
		worker_count(step, node->queue, task->state);
	ledger_ended(step, task, change);
}

static void
result_deleted(struct step *step, const struct change *change, const struct node *node, struct task *task)
{
	const struct segment *segment = queue_segment(step->audit, node->queue, node->seg);

	task->done = false;
	task->known = true;
	if (step->actor == ACTOR_LEADER) {
		task->removed = true;
		if (segment->done_exists && segment->known && segment->done_version < 2)
			finding_fault(step, "I3",
			    "the result of %s is removed without a retention mark on its parent znode",
			    audit_task_id(task));
		return;
	}
	task->removed = false;
	session_by_hand(step, &task->by_hand, "I6", change->path, "deleted");
}

void
task_state_ended(struct step *step, const struct change *change, const struct node *node)
{
	struct task *task = task_touch(step->audit, node);

	if (change->kind == CHANGE_CREATE) {
		result_created(step, change, node, task);
	} else if (change->kind == CHANGE_DELETE) {
		result_deleted(step, change, node, task);
	} else {
		session_fault(step, "I5", "the record of %s in done is changed", audit_task_id(task));
		if (session_blame(step) == BLAME_HAND)
			session_by_hand(step, &task->by_hand, "I5", change->path, "changed");
	}
}

void
task_state_label_changed(struct step *step, const struct change *change, const struct node *node)
{
	const struct task *task = task_find(step->audit, node->queue, node->seg, node->task.token);

	if (change->kind == CHANGE_DELETE && step->actor == ACTOR_LEADER && task && task->done)
		finding_fault(step, "I5", "%s is removed before its result", change->path);
}

void
task_state_key_changed(struct step *step, const struct change *change)
{
	static const char prefix[] = "retry of ";
	char key[sizeof prefix + ID_MAX];
	struct task_id id;

	if (change->kind != CHANGE_CREATE || step->actor != ACTOR_OTHER ||
	    !record_string(record_read(step->audit, change), "key", key, sizeof key) ||
	    strncmp(key, prefix, strlen(prefix)) != 0 || !id_parse(key + strlen(prefix), &id))
		return;
	const struct task *task = task_find(step->audit, id.queue, id.seg, id.token);

	if (task && task->done && !step_find(step, CHANGE_CREATE, NODE_LABEL, id.queue, id.seg, id.token))
		finding_fault(step, "I5", "task %s is retried without a label on its result", audit_task_id(task));
}

/* ---- checks after the transaction ---- */

static void
check_place(struct step *step, struct task *task)
{
	const int places = task->in_tasks + task->done;

	if (places > 1 && !task->by_hand)
		finding_add(step, session_blame_duplicate(step), "I3", "task %s is in %d places", audit_task_id(task),
		    places);
	if (places || !task->known || task->loss_reported)
		return;
	if (!task->by_hand && session_blame(step) != BLAME_HAND && !task->removed)
		finding_fault(step, "I3", "task %s is lost: it is neither in tasks nor in done", audit_task_id(task));
	task->loss_reported = true;
}

void
task_state_check(struct step *step)
{
	struct audit *audit = step->audit;
	struct task *task, *next;

	for (task = audit->touched; task; task = next) {
		next = task->touched;
		check_place(step, task);
		claim_check(step, task);
		task->just_created = task->just_deleted = task->held_now = false;
		task->is_touched = false;
		task->touched = NULL;
	}
	audit->touched = NULL;
}

void
task_state_end(struct audit *audit)
{
	for (const struct task *task = audit->tasks; task; task = task->hh.next)
		if (task->in_tasks && audit->options.drained)
			finding_end(audit, "I15", task->created_zxid, "task %s has not ended: it %s",
			    audit_task_id(task), task->claims ? "has a claim" : "is waiting");
}

/* ---- cleanup ---- */

static void
forget_segment(struct audit *audit, struct segment *segment)
{
	struct task *task;

	while ((task = segment->tasks)) {
		segment->tasks = task->next;
		claim_forget(audit, task);
		condition_forget_all(task);
		order_leave(task);
		audit->unclaimed -= task->waiting_ms != 0;
		ledger_forget(task);
		HASH_DEL(audit->tasks, task);
		free(task);
	}
	queue_forget_batches(segment);
}

/* Frees the tasks of a segment once none has a znode left. */
static void
forget_ended(struct audit *audit, struct segment *segment)
{
	for (const struct task *task = segment->tasks; task; task = task->next)
		if (task->done || task->in_tasks || task->claims)
			return;
	if (!audit->totals.has_ledger && !audit->totals.has_client_log)
		forget_segment(audit, segment);
}

void
task_state_forget_ended(struct step *step)
{
	for (int i = 0; i < step->txn->count; i++) {
		const struct node *node = &step->nodes[i];

		if (step->txn->changes[i].kind == CHANGE_DELETE && node->kind == NODE_DONE_SEG)
			forget_ended(step->audit, queue_segment(step->audit, node->queue, node->seg));
	}
}

void
task_state_forget_all(struct audit *audit)
{
	for (struct segment *segment = audit->segments; segment; segment = segment->hh.next)
		forget_segment(audit, segment);
	audit->touched = NULL;
}
