/* SPDX-License-Identifier: Apache-2.0 */
/*
 * request_group.c: groups the targets of a change by segment, and finds them in the tree.
 *
 * A task that its segment does not list has either ended, or is too new for our server. It is reported as missing only
 * after a second search, which follows a sync in the same session. The arg of each read is its group or its target.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

#include "lib/handle/handle.h"
#include "lib/handle/method.h"
#include "lib/methods/task/request_group.h"
#include "lib/reader/describe.h"

/* ---- groups ---- */

static int
compare_segments(const struct target *a, const struct target *b)
{
	const struct task_id *one = &a->selected->id;
	const struct task_id *other = &b->selected->id;
	const int order = strcmp(one->queue, other->queue);

	if (order)
		return order;
	return (one->seg > other->seg) - (one->seg < other->seg);
}

static int
compare_positions(const void *a, const void *b)
{
	struct target *const *one = a;
	struct target *const *other = b;
	const int order = compare_segments(*one, *other);

	if (order)
		return order;
	return (int)(*one - *other);
}

static int
compare_tokens(const void *a, const void *b)
{
	struct target *const *one = a;
	struct target *const *other = b;

	return strcmp((*one)->selected->id.token, (*other)->selected->id.token);
}

static int
compare_groups(const struct request_group *a, const struct request_group *b)
{
	return (int)(a->targets[0] - b->targets[0]);
}

struct request_group *
request_groups_new(struct change *change)
{
	struct arena *arena = &change->call->arena;
	struct target **targets = arena_alloc(arena, (size_t)change->count * sizeof *targets);
	struct target **by_token = arena_alloc(arena, (size_t)change->count * sizeof *by_token);
	struct request_group *groups = NULL;
	struct request_group *group = NULL;
	size_t count = 0;

	for (int i = 0; i < change->count; i++)
		if (change->targets[i].stage == STAGE_NEW)
			targets[count++] = &change->targets[i];

	qsort(targets, count, sizeof *targets, compare_positions);
	for (size_t i = 0; i < count; i++) {
		if (!group || compare_segments(group->targets[0], targets[i]) != 0) {
			group = arena_alloc(arena, sizeof *group);
			*group = (struct request_group){ .change = change,
				.id = &targets[i]->selected->id,
				.targets = &targets[i],
				.by_token = &by_token[i] };
			DL_APPEND(groups, group);
		}
		group->by_token[group->count++] = targets[i];
		targets[i]->group = group;
	}

	for (group = groups; group; group = group->next)
		qsort(group->by_token, (size_t)group->count, sizeof *by_token, compare_tokens);
	DL_SORT(groups, compare_groups);
	return groups;
}

bool
request_group_has(const struct request_group *group, const struct target *target)
{
	return target->group == group && target->stage <= STAGE_REQUESTED;
}

bool
request_group_is_finished(const struct request_group *group)
{
	EACH_TARGET (target, group)
		return false;
	return true;
}

struct node
request_group_node(const struct request_group *group, enum node_kind kind)
{
	if (kind == NODE_REQUEST)
		return node_of_token(kind, group->id->queue, group->id->seg, group->name);
	return node_of_segment(kind, group->id->queue, group->id->seg);
}

static void
fail_group(struct request_group *group)
{
	group->failed = true;
	group->watched = false;
	group->due_ms = link_now_ms() + RESEND_DELAY_MS;
	group->change->call->polling = true; /* so that a lasting error leads to a timeout */
}

bool
request_group_check(struct request_group *group, const struct zk_reply *reply)
{
	const bool trusted = !group->change->call->handle->broken;
	/* The server of a new session may be behind the one that has answered the sync. */
	const bool current = !group->synced_session || group->synced_session == group->change->call->handle->session_id;

	if (trusted && reply->rc == RC_NOAUTH) {
		EACH_TARGET (target, group)
			change_finish(group->change, target, verdict_of_rc(reply->rc, NULL));
	}

	if (!trusted || !current || (reply->rc != RC_OK && reply->rc != RC_NONODE))
		fail_group(group);
	return !group->failed;
}

bool
request_round_add(struct request_round *round, struct request_group *group, int64_t *wake_ms)
{
	if (round->count == ROUND_GROUPS_MAX || group->due_ms > link_now_ms()) {
		*wake_ms = MIN(*wake_ms, group->due_ms);
		return false;
	}

	group->failed = false;
	group->synced_session = 0;
	round->groups[round->count++] = group;
	return true;
}

/* ---- listings ---- */

/* Returns true for the conditions that define the order of tasks within a job. No request removes them. */
static bool
orders_members(const struct condition *condition)
{
	return condition->kind == CONDITION_NEEDS || condition->kind == CONDITION_NEEDS_ANY ||
	    condition->kind == CONDITION_FINAL;
}

static void
note_condition(struct listed_task *task, const struct condition *condition, const char *to)
{
	if (condition->kind == CONDITION_HOLD)
		task->held = true;
	else if (condition->kind == CONDITION_AT)
		task->start_at_ms = condition->time_ms;
	else if (condition->kind == CONDITION_MAX_RUNNING)
		task->max_running = (int)strtol(condition->text, NULL, 10);
	else if (condition_is_dependency(condition) || orders_members(condition))
		task->blocked = true;
	else if (condition->kind == CONDITION_ON)
		task->pinned = true;
	else if (condition->kind == CONDITION_TO)
		task->bound |= !to || strcmp(to, condition->text) == 0;
}

static void
note_znode(struct change *change, struct target *target, const struct node *znode)
{
	if (znode->kind == NODE_TASK) {
		target->listed.live = true;
		target->listed.name = znode->task;
	} else if (znode->kind == NODE_CONDITION) {
		note_condition(&target->listed, &znode->condition, change->to);
	} else if (znode->kind == NODE_RETRY) {
		target->listed.held = true; /* the record may say that the task is to be held */
	} else if (znode->kind == NODE_RESULT) {
		change_finish(change, target,
		    verdict_of_result(change, target, describe_task(&target->selected->id, "cancelled")));
	}
}

/* Returns the first position in by_token whose token is not below this one. */
static int
find_first_position(const struct request_group *group, const char *token)
{
	int first = 0;
	int end = group->count;

	while (first < end) {
		const int middle = first + (end - first) / 2;

		if (strcmp(group->by_token[middle]->selected->id.token, token) < 0)
			first = middle + 1;
		else
			end = middle;
	}
	return first;
}

/* Passes a znode to the targets that have its token. A call may name a task more than once. */
static void
note_child(const struct request_group *group, const struct node *child)
{
	for (int i = find_first_position(group, child->task.token); i < group->count; i++) {
		struct target *target = group->by_token[i];

		if (strcmp(target->selected->id.token, child->task.token) != 0)
			break;
		if (request_group_has(group, target))
			note_znode(group->change, target, child);
	}
}

/* A pending request for the segment may be about to hold or migrate any of its tasks. */
static void
note_pending(const struct request_group *group, const struct zk_reply *listing)
{
	bool pending = listing->rc != RC_OK && listing->rc != RC_NONODE;

	EACH_CHILD (child, listing, NODE_REQUEST)
		pending |= child->seg == group->id->seg;

	EACH_CHILD (child, listing, NODE_RETRY)
		note_child(group, child);

	EACH_TARGET (target, group) {
		target->listed.held |= pending;
		target->listed.bound |= pending;
	}
}

/* After the leader has deleted its request, a migration lasts as long as a condition in the segment. */
static bool
watches_segment(const struct request_group *group)
{
	return group->evidence == EVIDENCE_LISTING && group->change->wait == WAIT_MOVED;
}

static void
on_listing(void *context, const struct zk_reply *reply)
{
	struct request_group *group = (struct request_group *)(uintptr_t)reply->arg;

	if (reply->kind == REQ_SYNC && reply->rc == RC_OK) {
		group->synced_session = group->change->call->handle->session_id;
	} else if (reply->kind == REQ_SYNC) {
		fail_group(group);
	} else if (reply->node.kind == NODE_REQUESTS || reply->node.kind == NODE_RETRY_SEG) {
		note_pending(group, reply);
	} else if (request_group_check(group, reply)) {
		group->watched |= watches_segment(group);
		for (int i = 0; i < reply->child_count; i++)
			note_child(group, &reply->children[i]);
	}
}

int
request_round_list(const struct request_round *round)
{
	struct plan *plan = &round->call->plan;

	EACH_GROUP (group, round) {
		const struct change *change = group->change;
		const bool cancelled = group->evidence == EVIDENCE_LISTING && change->wait == WAIT_CANCELLED;
		const struct node parent = request_group_node(group, cancelled ? NODE_DONE_SEG : NODE_SEGMENT);
		/* A release that has nothing to do writes nothing. Only current listings can show that. */
		const bool releases = change->kind->unchanged != NULL;
		bool sync = releases;

		EACH_TARGET (target, group) {
			target->listed = (struct listed_task){ .max_running = -1 };
			sync |= target->missed;
		}
		if (sync)
			plan_sync(plan, 0, (uintptr_t)group, parent);
		if (releases) {
			plan_list(plan, 0, (uintptr_t)group, node_of_queue(NODE_REQUESTS, group->id->queue), false);
			plan_list(plan, 0, (uintptr_t)group, request_group_node(group, NODE_RETRY_SEG), false);
		}
		plan_list(plan, 0, (uintptr_t)group, parent, watches_segment(group));
	}
	return call_read(round->call, on_listing, NULL);
}

/* ---- tasks that are not listed ---- */

/* Returns whether the target waits for an update that only asks for its start. */
static bool
awaits_start(const struct change *change, const struct target *target)
{
	const struct rec_request *wanted = &change->wanted;

	return change->wait == WAIT_UPDATED && target->stage == STAGE_REQUESTED && wanted->start_at_ms <= 0 &&
	    wanted->priority < 0 && wanted->time_limit_ms < 0 && !wanted->max_running;
}

static void
on_result(void *context, const struct zk_reply *reply)
{
	struct target *target = (struct target *)(uintptr_t)reply->arg;
	struct request_group *group = target->group;
	struct change *change = group->change;

	if (!request_group_has(group, target) || !request_group_check(group, reply))
		return;
	if (has_record(reply) && reply->record.result.attempt > 0 && awaits_start(change, target)) {
		change_accept(change, target, verdict_of_success(change));
	} else if (reply->rc == RC_OK) {
		change_finish(change, target, verdict_of_record(change, target, reply));
	} else if (target->missed) {
		change_finish(change, target, verdict_of_missing(change, target));
	} else {
		/* Our server may not know the task yet, so the next round searches again after a sync. */
		target->missed = true;
		group->watched = false;
	}
}

int
request_round_find_ended(const struct request_round *round)
{
	struct zkq_call *call = round->call;
	int error = ZKQ_OK;

	EACH_GROUP (group, round) {
		EACH_TARGET (target, group) {
			const struct task_id *id = &target->selected->id;

			if (!target->listed.live)
				plan_get(&call->plan, 0, (uintptr_t)target,
				    node_of_token(NODE_RESULT, id->queue, id->seg, id->token), REC_RESULT, false);
		}
		if (call->plan.count >= REQUESTS_MAX)
			error = call_read(call, on_result, NULL);
		if (error != ZKQ_OK)
			return error;
	}
	return call_read(call, on_result, NULL);
}
