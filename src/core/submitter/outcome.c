/* SPDX-License-Identifier: Apache-2.0 */
/*
 * outcome.c: determines whether a submit transaction whose reply was lost has been applied. If its tasks are not found,
 * the group is sent again. That is safe only if the first request cannot still be applied later.
 *
 * Within the same session, a sync guarantees this: earlier requests have been applied or dropped by then. After a
 * session change, a server may still hold requests of the old session. The submitter therefore first closes the segment
 * with an ordinary roll. Every submit checks that its segment is open, so the old request will fail. If only the leader
 * has permission to roll, the submitter instead waits twice the session timeout, until the old session is certainly
 * over.
 *
 * A task with an idempotency key needs neither step: the key is created in the same transaction, which prevents a
 * duplicate.
 */
#include "core/submitter/group.h"

#include <assert.h>
#include <string.h>

static void
close_segment(struct submitter *s, struct group *group, struct plan *plan)
{
	assert(group->session != s->session && !group->settled);
	group->series = series_new(s);
	submit_queue_add_roll(plan, plan_multi(plan, "roll", TAG_CLOSE, group->series), group->queue->name, group->seg,
	    ANY_VERSION);
}

static void
on_close_reply(struct submitter *s, struct group *group, const struct core_event *event)
{
	const struct zk_reply *reply = &event->reply;

	assert(group->series == reply->arg);
	group->series = 0;
	if (series_unanswered(s, event))
		return;
	if (reply->rc == RC_OK || reply_refused(reply, OP_SET, NODE_SEGMENT, RC_BADVERSION) ||
	    reply_refused(reply, OP_SET, NODE_SEGMENT, RC_NONODE))
		group->settled = true;
	else
		group->settled_ms = event->now_ms + 2 * (int64_t)s->session_timeout_ms;
	submit_queue_invalidate(group->queue);
}

/*
 * Looks for the group's first task. A task moves from tasks/ to done/, so reading in that order cannot miss it. One
 * task is enough, because the group is stored atomically.
 */
static void
find_token(struct group *group, struct plan *plan)
{
	const char *queue = group->queue->name, *token = group->items[0]->token;

	plan_list(plan, TAG_LOOK_TASKS, group->series, node_of_segment(NODE_SEGMENT, queue, group->seg), false);
	plan_exists(plan, TAG_LOOK_RESULT, group->series, node_of_token(NODE_RESULT, queue, group->seg, token), false);
}

static void
read_outcome(struct submitter *s, struct group *group, struct plan *plan)
{
	const char *queue = group->queue->name;
	const int before = plan->count;

	assert(group->series == 0);
	group->series = series_new(s);
	group->lookup_found = group->lookup_failed = group->lookup_results_gone = false;
	plan_sync(plan, TAG_LOOK_SYNC, group->series, node_of_queue(NODE_TASKS, queue));
	if (group->items[0]->key)
		plan_get(plan, TAG_LOOK_KEY, group->series,
		    node_of_hash(NODE_KEY, queue, group->items[0]->idempotency_hash), REC_KEY, false);
	else
		find_token(group, plan);
	/*
	 * Check last that results of the segment are still retained; otherwise finding nothing proves nothing. This
	 * also applies to idempotency keys, because deleting a queue removes its keys after its results.
	 */
	plan_exists(plan, TAG_LOOK_PARENT, group->series, node_of_segment(NODE_DONE_SEG, queue, group->seg), false);
	group->lookup_pending = plan->count - before;
}

static bool
lists_token(const struct zk_reply *reply, const char *token)
{
	for (int i = 0; i < reply->child_count; i++)
		if (reply->children[i].kind == NODE_TASK && !strcmp(reply->children[i].task.token, token))
			return true;
	return false;
}

/* The group's tasks are certainly not stored, so they can be sent again with the same tokens (ids). */
static void
handle_not_accepted(struct submitter *s, struct group *group)
{
	/* Sending the group again duplicates its tasks unless the lookup was complete and found nothing. */
	assert(group->lookup_pending == 0 && !group->lookup_found && !group->lookup_failed &&
	    !group->lookup_results_gone);
	group_set_state(s, group, GROUP_WAITING);
}

static void
finish_lookup(struct submitter *s, struct group *group, struct plan *plan)
{
	group->series = 0;
	if (group->lookup_found)
		group_answer(s, group, ANSWER_SUBMITTED, REFUSED_NONE, NULL, plan);
	else if (group->lookup_failed)
		return;
	else if (group->lookup_results_gone)
		group_answer(s, group, ANSWER_UNKNOWN, REFUSED_NONE,
		    "cannot check whether the task was accepted: the results from that period have expired", plan);
	else
		handle_not_accepted(s, group);
}

static void
on_lookup_reply(struct submitter *s, struct group *group, const struct core_event *event, struct plan *plan)
{
	const struct zk_reply *reply = &event->reply;

	assert(group->lookup_pending > 0);
	if (series_unanswered(s, event)) {
		group->lookup_failed = true;
	} else if (reply->tag == TAG_LOOK_KEY && reply->rc == RC_OK) {
		group_answer_key(s, group, reply, plan);
		return;
	} else if (reply->tag == TAG_LOOK_TASKS && reply->rc == RC_OK) {
		group->lookup_found |= lists_token(reply, group->items[0]->token);
	} else if (reply->tag == TAG_LOOK_RESULT && reply->rc == RC_OK) {
		group->lookup_found = true;
	} else if (reply->tag == TAG_LOOK_PARENT) {
		/*
		 * Up to data version 1 of done/<seg>, its results are complete. Version 2 means that their removal has
		 * begun.
		 */
		group->lookup_results_gone = reply->rc != RC_OK || reply->stat.version >= 2;
	} else if (reply->tag != TAG_LOOK_SYNC && reply->rc != RC_OK && reply->rc != RC_NONODE) {
		group_answer(s, group, ANSWER_UNKNOWN, REFUSED_NONE,
		    "cannot check whether the task was accepted: permission denied by ZooKeeper", plan);
		return;
	}
	if (--group->lookup_pending == 0)
		finish_lookup(s, group, plan);
}

void
outcome_reply(struct submitter *s, struct group *group, const struct core_event *event, struct plan *plan)
{
	assert(group->state == GROUP_UNKNOWN);
	if (event->reply.tag == TAG_CLOSE)
		on_close_reply(s, group, event);
	else
		on_lookup_reply(s, group, event, plan);
}

void
outcome_pump(struct submitter *s, struct group *group, const struct core_event *event, struct plan *plan)
{
	assert(group->state == GROUP_UNKNOWN);
	if (group->series)
		return;
	if (group->session == s->session || group->items[0]->key || group->settled ||
	    (group->settled_ms && event->now_ms >= group->settled_ms))
		read_outcome(s, group, plan);
	else if (group->settled_ms)
		plan_wake(plan, group->settled_ms);
	else
		close_segment(s, group, plan);
}
