/* SPDX-License-Identifier: Apache-2.0 */
/*
 * outcome.c: finds out what became of a submit whose answer was lost. If it is not in the tree, it is sent again. But
 * what if the first one is still on its way and is applied later?
 *
 * In the same session that cannot happen after a sync: by then it was applied or dropped. In a new session it could, as
 * a server may still hold requests of the old one. So we close the segment first, by an ordinary roll: every submit
 * checks that its segment is open, so the old one will be refused. If only the leader may roll, we wait until the old
 * session is over for certain, twice its timeout. A task with a key needs none of this: the key is created with the
 * task, so there cannot be a second one.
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
outcome_closed(struct submitter *s, struct group *group, const struct core_event *event)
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
	submit_queue_outdated(group->queue);
}

/*
 * A task moves from tasks to done, or to dead and from there to done. So we look in this order, and cannot miss it. One
 * token is enough, as all tasks of the group are in the tree, or none.
 */
static void
find_token(struct group *group, struct plan *plan)
{
	const char *queue = group->queue->name, *token = group->items[0]->token;
	const struct node tasks = node_of_segment(NODE_SEGMENT, queue, group->seg);
	const struct node done = node_of_token(NODE_RESULT, queue, group->seg, token);

	plan_list(plan, TAG_LOOK_TASKS, group->series, tasks, false);
	plan_exists(plan, TAG_LOOK_RESULT, group->series, done, false);
	plan_exists(plan, TAG_LOOK_RESULT, group->series, node_of_token(NODE_DEAD, queue, group->seg, token), false);
	plan_list(plan, TAG_LOOK_TASKS, group->series, tasks, false);
	plan_exists(plan, TAG_LOOK_RESULT, group->series, done, false);
}

static void
read_outcome(struct submitter *s, struct group *group, struct plan *plan)
{
	const char *queue = group->queue->name;
	const int before = plan->count;

	assert(group->series == 0);
	group->series = series_new(s);
	group->look_found = group->look_again = group->look_folder_gone = false;
	plan_sync(plan, TAG_LOOK_SYNC, group->series, node_of_queue(NODE_TASKS, queue));
	if (group->items[0]->key)
		plan_get(plan, TAG_LOOK_KEY, group->series,
		    node_of_hash(NODE_KEY, queue, group->items[0]->idempotency_hash), REC_KEY, false);
	else
		find_token(group, plan);
	/* This must be the last one. With a key, too: when a queue is deleted, its keys go after the results. */
	plan_exists(plan, TAG_LOOK_FOLDER, group->series, node_of_segment(NODE_DONE_SEG, queue, group->seg), false);
	group->look_left = plan->count - before;
}

static bool
lists_token(const struct zk_reply *reply, const char *token)
{
	for (int i = 0; i < reply->child_count; i++)
		if (reply->children[i].kind == NODE_TASK && !strcmp(reply->children[i].task.token, token))
			return true;
	return false;
}

/* The group is certainly not in the tree, so it can be sent again with the same tokens. */
static void
handle_not_accepted(struct submitter *s, struct group *group)
{
	/* Sending the group again duplicates its tasks unless the lookup was complete and found nothing. */
	assert(group->look_left == 0 && !group->look_found && !group->look_again && !group->look_folder_gone);
	group_set_state(s, group, GROUP_WAITING);
}

static void
finish_lookup(struct submitter *s, struct group *group, struct plan *plan)
{
	group->series = 0;
	if (group->look_found)
		group_answer(s, group, ANSWER_SUBMITTED, REFUSED_NONE, NULL, plan);
	else if (group->look_again)
		return;
	else if (group->look_folder_gone)
		group_answer(s, group, ANSWER_UNKNOWN, REFUSED_NONE,
		    "results of that time are being removed, or are gone already", plan);
	else
		handle_not_accepted(s, group);
}

static void
handle_lookup_reply(struct submitter *s, struct group *group, const struct core_event *event, struct plan *plan)
{
	const struct zk_reply *reply = &event->reply;

	assert(group->look_left > 0);
	if (series_unanswered(s, event)) {
		group->look_again = true;
	} else if (reply->tag == TAG_LOOK_KEY && reply->rc == RC_OK) {
		group_answer_key(s, group, reply, plan);
		return;
	} else if (reply->tag == TAG_LOOK_TASKS && reply->rc == RC_OK) {
		group->look_found |= lists_token(reply, group->items[0]->token);
	} else if (reply->tag == TAG_LOOK_RESULT && reply->rc == RC_OK) {
		group->look_found = true;
	} else if (reply->tag == TAG_LOOK_FOLDER) {
		/* Up to version 1 all results of the segment are there; with 2 the leader begins to remove them. */
		group->look_folder_gone = reply->rc != RC_OK || reply->stat.version >= 2;
	} else if (reply->tag != TAG_LOOK_SYNC && reply->rc != RC_OK && reply->rc != RC_NONODE) {
		group_answer(s, group, ANSWER_UNKNOWN, REFUSED_NONE, "no permission to look for it in the tree", plan);
		return;
	}
	if (--group->look_left == 0)
		finish_lookup(s, group, plan);
}

void
outcome_reply(struct submitter *s, struct group *group, const struct core_event *event, struct plan *plan)
{
	assert(group->state == GROUP_UNKNOWN);
	if (event->reply.tag == TAG_CLOSE)
		outcome_closed(s, group, event);
	else
		handle_lookup_reply(s, group, event, plan);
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
