/* SPDX-License-Identifier: Apache-2.0 */
/*
 * deregister.c: removes the registration of a drained worker, returns the claims that the leader has assigned in the
 * meantime, and exits.
 */
#include "core/worker/state.h"

void
deregister_begin(struct worker *worker)
{
	struct plan *plan = worker->plan;
	struct zk_request *multi = plan_multi(plan, "leave", TAG_LEAVE, 0);
	const bool fulfilled = worker->drain.exists && worker->drain.then_exit;

	add_delete(plan, multi, node_of_worker(NODE_WORKER, worker->name), ANY_VERSION);
	add_delete(plan, multi, node_live(worker->name, worker->inc, worker->r), ANY_VERSION);
	/* Delete the fulfilled drain request, or it would also stop the next worker with this name. */
	if (fulfilled && !worker->reg.key_queue[0])
		add_delete(plan, multi, node_of_worker(NODE_DRAIN_WORKER, worker->name), ANY_VERSION);
	else if (fulfilled)
		plan_note(plan, NOTICE,
		    "worker %s: the access key of one queue cannot end a drain; run 'zkq worker resume %s' before "
		    "starting this worker again",
		    worker->name, worker->name);
	worker->reg.state = REG_LEAVING;
}

static void
finish_deregistering(struct worker *worker)
{
	plan_note(worker->plan, NOTICE, "worker %s: deregistered", worker->name);
	step_exit(worker, 0);
}

/* Returns whether the worker still tracks one of the claims in the znode. */
static bool
has_own_claim(const struct worker *worker, const struct node *znode)
{
	for (int place = 0; place < claim_count(znode); place++)
		if (claim_find(worker, znode->n + (uint64_t)place))
			return true;
	return false;
}

/* Records the claims in the znode that are not yet finished or returned as returned. Returns their number. */
static int
return_claims(struct worker *worker, const struct node *znode)
{
	int count = 0;

	for (int place = 0; place < claim_count(znode); place++) {
		const uint64_t n = znode->n + (uint64_t)place;

		if (znode->range_size > 1 && resolved_has(&worker->resolved, n))
			continue;
		resolved_return(&worker->resolved, n, n);
		count++;
	}
	return count;
}

/*
 * Returns to the leader the claims that it assigned before it saw the drain. The live- znode (the registration) is
 * already gone, so the transaction is guarded by the version of the assignment znode instead. A leader that revokes
 * these claims checks the same version.
 */
static void
on_claims_listed(struct worker *worker, const struct zk_reply *reply)
{
	struct plan *plan = worker->plan;
	struct record record = { .kind = REC_REPORT };
	struct zk_request *multi = NULL;
	int count = 0;

	for (int i = 0; i < reply->child_count && count < MULTI_TASKS_MAX; i++) {
		const struct node *node = &reply->children[i];

		if (node->kind != NODE_CLAIM || has_own_claim(worker, node))
			continue;
		if (!multi)
			multi = plan_multi(plan, "return", TAG_LEFT_RETURN, 0);
		add_delete(plan, multi, *node, ANY_VERSION);
		count += return_claims(worker, node);
	}
	if (!multi) {
		finish_deregistering(worker);
		return;
	}
	report_write(worker, &record.report, &worker->resolved);
	add_set(plan, multi, node_assignment(worker->name, worker->inc), worker->assignment.version, &record);
	plan_note(plan, NOTE_INFO, "worker %s: returning %d tasks that were assigned during shutdown", worker->name,
	    count);
}

void
deregister_reply(struct worker *worker, const struct zk_reply *reply)
{
	if (reply->tag == TAG_LEAVE && reply->rc == RC_OK) {
		worker->reg.state = REG_LEFT;
		/*
		 * Remove a worker that exits because it is idle from the roster of known workers. This is separate from
		 * the "leave" transaction because the entry may not exist, and after "leave" the leader can no longer
		 * create it. The access key of one queue may not delete entries.
		 */
		if (worker->stop.idle && !worker->reg.key_queue[0])
			add_delete(worker->plan, plan_multi(worker->plan, "forget", TAG_FORGET, 0),
			    node_of_worker(NODE_ROSTER_WORKER, worker->name), ANY_VERSION);
		plan_list(worker->plan, TAG_LEFT_LIST, 0, node_assignment(worker->name, worker->inc), false);
	} else if (reply->tag == TAG_LEFT_LIST) {
		on_claims_listed(worker, reply);
	} else if (reply->tag != TAG_FORGET) {
		finish_deregistering(worker); /* after an error, closing the session deletes the ephemeral znodes */
	}
}
