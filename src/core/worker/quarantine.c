/* SPDX-License-Identifier: Apache-2.0 */
/*
 * quarantine.c: handles claims whose result cannot be recorded, because a parent znode is missing or a foreign znode is
 * in the way. The worker repairs what it can. Quarantined claims are retried every minute, because an operator may have
 * fixed the rest.
 */
#include "core/worker/state.h"

#define QUARANTINE_MS 60000
#define REPAIR_WAIT_MS 5000 /* retry delay while a dispatcher recreates deleted parent znodes of the queue */

void
quarantine_add(struct worker *worker, struct claim *claim, const char *why)
{
	plan_note(worker->plan, NOTE_ERROR, "task %s: its result cannot be recorded: %s; retrying every %d s",
	    claim_id(worker, claim), why, QUARANTINE_MS / 1000);
	if (worker->claims.in_state[CLAIM_QUARANTINED] == 0)
		worker->finish.quarantine_at_ms = worker->now_ms + QUARANTINE_MS;
	claim_move(worker, claim, CLAIM_QUARANTINED);
}

void
quarantine_drive(struct worker *worker)
{
	if (!worker->claims.in_state[CLAIM_QUARANTINED] || !step_due(worker, worker->finish.quarantine_at_ms))
		return;
	for (int i = 0; i < worker->claims.count; i++)
		if (worker->claims.list[i]->state == CLAIM_QUARANTINED)
			claim_move(worker, worker->claims.list[i], CLAIM_OVER);
}

/* ---- missing parent znode ---- */

/* The transaction checks that the task's znode exists, so that no parent znode is created for a task that is gone. */
void
quarantine_repair(struct worker *worker, struct claim *claim, enum node_kind record)
{
	const struct node *node = &claim->node;
	const enum node_kind parent = record == NODE_RETRY ? NODE_RETRY_SEG : NODE_DONE_SEG;
	struct zk_request *multi = step_txn(worker, "create-parent", TAG_REPAIR, node->n);

	add_check(worker->plan, multi, node_task(node->queue, node->seg, &node->task), ANY_VERSION);
	add_create(worker->plan, multi, node_of_segment(parent, node->queue, node->seg), 0, NULL);
	quarantine_add(worker, claim,
	    record == NODE_RETRY ? "the parent znode for retry records was missing"
				 : "the parent znode for results was missing");
}

static void
on_repaired(struct worker *worker, struct claim *claim, const struct zk_reply *reply)
{
	if (reply->rc == RC_NONODE && reply->refused.op == OP_CREATE)
		worker->finish.quarantine_at_ms = worker->now_ms + REPAIR_WAIT_MS;
	if (reply_refused(reply, OP_CHECK, NODE_TASK, RC_NONODE))
		claim->leave = LEAVE_TASKLESS;
	else if (reply->rc != RC_OK && reply->rc != RC_NODEEXISTS)
		return;
	claim_move(worker, claim, CLAIM_OVER);
}

/* ---- foreign children ---- */

void
quarantine_clear(struct worker *worker, struct claim *claim)
{
	quarantine_add(worker, claim, "its znode has children that zkq did not create; deleting them");
	plan_list(worker->plan, TAG_CHILDREN, claim->node.n,
	    node_task(claim->node.queue, claim->node.seg, &claim->node.task), false);
}

static void
on_children_listed(struct worker *worker, struct claim *claim, const struct zk_reply *reply)
{
	claim->children = 0;
	claim->children_stay = reply->rc != RC_OK;
	for (int i = 0; i < reply->child_count && claim->children < MULTI_TASKS_MAX; i++) {
		if (reply->children[i].kind != NODE_TASK_CHILD) {
			claim->children_stay = true; /* the child's name cannot be represented in a struct node */
			continue;
		}
		add_delete(worker->plan, step_txn(worker, "delete-child", TAG_CHILD, claim->node.n), reply->children[i],
		    ANY_VERSION);
		claim->children++;
	}
}

static void
on_child_deleted(struct worker *worker, struct claim *claim, const struct zk_reply *reply)
{
	if (reply->rc != RC_OK && reply->rc != RC_NONODE)
		claim->children_stay = true;
	if (--claim->children > 0)
		return;
	if (!claim->children_stay)
		claim_move(worker, claim, CLAIM_OVER);
	else
		plan_note(worker->plan, NOTE_ERROR,
		    "task %s: children of its znode cannot be deleted (%s): the worker keeps its result until an "
		    "operator deletes them",
		    claim_id(worker, claim), rc_word(reply->rc));
}

void
quarantine_reply(struct worker *worker, const struct zk_reply *reply)
{
	struct claim *claim = claim_find(worker, reply->arg);

	if (!claim || claim->state != CLAIM_QUARANTINED)
		return;
	if (reply->tag == TAG_REPAIR)
		on_repaired(worker, claim, reply);
	else if (reply->tag == TAG_CHILDREN)
		on_children_listed(worker, claim, reply);
	else
		on_child_deleted(worker, claim, reply);
}
