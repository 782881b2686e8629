/* SPDX-License-Identifier: Apache-2.0 */
/*
 * request_write.c: writes the requests of a change; see request_group.h.
 *
 * A target enters STAGE_SENT before its request is sent, so a call that stops early knows that it may be stored.
 */
#include "config.h"

#include <string.h>
#include <utlist.h>

#include "lib/handle/handle.h"
#include "lib/methods/task/request_group.h"

/* Finishes a live target that needs no request, or for which none is possible. */
static void
check_listed(struct change *change, struct target *target)
{
	const struct listed_task *task = &target->listed;
	const bool is_release = change->kind->unchanged != NULL; /* of a hold, or of the binding to a worker */
	const bool needs_release = change->wanted.worker ? task->bound : task->held;

	if (task->pinned && change->wanted.worker)
		change_finish(change, target,
		    verdict_of_conflict("NoMatch", "was submitted for one worker and cannot move; cancel it instead"));
	else if (is_release && !needs_release)
		change_accept(change, target, (struct task_verdict){ .message = change->kind->unchanged });
}

static void
choose_random_name(struct request_group *group)
{
	submitter_new_token(group->change->call->handle->submitter, group->name);
	group->random_name = true;
}

/* Plans the "request" transaction of PROTOCOL.md, if the group has live targets. */
static void
plan_write(struct request_group *group)
{
	struct plan *plan = &group->change->call->plan;
	const char **tokens = arena_alloc(&plan->arena, (size_t)group->count * sizeof *tokens);
	struct record record = { .kind = REC_REQUEST, .request = group->change->wanted };
	int count = 0;

	for (int i = 0; i < group->count; i++) {
		struct target *target = group->by_token[i];

		if (!request_group_has(group, target) || !target->listed.live)
			continue;
		target->stage = STAGE_SENT;
		if (count == 0 || strcmp(tokens[count - 1], target->selected->id.token) != 0)
			tokens[count++] = target->selected->id.token;
	}

	if (count == 0)
		return;
	/* The request for a single task is named after it, and then lists no tasks. */
	if (!group->random_name && count > 1)
		choose_random_name(group);
	if (!group->random_name)
		strcpy(group->name, tokens[0]);
	record.request.tasks = tokens;
	record.request.task_count = group->random_name ? count : 0;
	record.request.at_wall_ms = link_wall_ms();

	struct zk_request *multi = plan_multi(plan, "request", 0, (uintptr_t)group);

	/* No request must be left behind when the leader deletes the segment. */
	add_check(plan, multi, request_group_node(group, NODE_SEGMENT), ANY_VERSION);
	add_create(plan, multi, request_group_node(group, NODE_REQUEST), 0, &record);
}

/* Moves the targets whose request is stored to a new group, which it returns. */
static struct request_group *
split_stored(const struct request_group *group)
{
	struct change *change = group->change;
	struct arena *arena = &change->call->arena;
	struct request_group *stored = arena_alloc(arena, sizeof *stored);
	const char *message = "requested";

	if (change->to)
		message = arena_printf(arena, "will move to %s", change->to);

	*stored = *group;
	EACH_TARGET (target, group) {
		if (target->stage != STAGE_SENT)
			continue;
		target->stage = STAGE_REQUESTED;
		target->group = stored;
		if (change->wait == NO_WAIT)
			change_finish(change, target, (struct task_verdict){ .message = message });
	}
	call_progress(change->call);
	return stored;
}

/* Targets that stay in STAGE_SENT are written again. After a lost reply, that may store a harmless duplicate. */
static void
on_written(void *context, const struct zk_reply *reply)
{
	struct request_group **list = context;
	struct request_group *group = (struct request_group *)(uintptr_t)reply->arg;
	struct zkq_call *call = group->change->call;

	if (reply->rc == RC_UNKNOWN || call->handle->broken) {
		call->polling = true; /* repetitions are no progress */
		return;
	}

	if (reply->rc == RC_NODEEXISTS && !group->random_name) { /* the task has another request */
		choose_random_name(group);
		return;
	}
	/* Only an earlier attempt can have created a random name. */
	if (reply->rc == RC_OK || reply->rc == RC_NODEEXISTS) {
		struct request_group *stored = split_stored(group);

		DL_APPEND(*list, stored);
	}

	EACH_TARGET (target, group) {
		if (reply_refused(reply, OP_CHECK, NODE_SEGMENT, RC_NONODE)) { /* all of its tasks have ended */
			target->stage = STAGE_NEW;
			target->listed.live = false;
		} else if (target->stage == STAGE_SENT) {
			change_finish(group->change, target,
			    verdict_of_rc(reply->rc, "the request could not be written"));
		}
	}
	group->random_name = false; /* tasks that a later round finds get a request of their own */
}

static bool
has_live_targets(const struct request_round *round)
{
	EACH_GROUP (group, round)
		EACH_TARGET (target, group)
			if (target->listed.live)
				return true;
	return false;
}

static int
write_round(const struct request_round *round, struct request_group **stored)
{
	int error = request_round_list(round);

	if (error != ZKQ_OK)
		return error;

	EACH_GROUP (group, round)
		EACH_TARGET (target, group)
			if (target->listed.live)
				check_listed(group->change, target);

	while (error == ZKQ_OK && has_live_targets(round)) {
		error = call_await_writable(round->call);
		if (error != ZKQ_OK)
			return error;
		EACH_GROUP (group, round)
			plan_write(group);
		error = call_read(round->call, on_written, stored);
	}

	if (error != ZKQ_OK)
		return error;
	return request_round_find_ended(round);
}

int
request_write_all(struct change *change, struct request_group **stored)
{
	struct request_group *groups = request_groups_new(change);
	int error = ZKQ_OK;

	while (error == ZKQ_OK && groups) {
		struct request_round round = { .call = change->call };
		int64_t wake_ms = NEVER;

		for (struct request_group *group = groups; group && round.count < ROUND_GROUPS_MAX; group = group->next)
			request_round_add(&round, group, &wake_ms);
		if (round.count > 0)
			error = write_round(&round, stored);
		else
			error = call_wait(change->call, wake_ms);
		for (int i = 0; i < round.count; i++)
			if (request_group_is_finished(round.groups[i]))
				DL_DELETE(groups, round.groups[i]);
	}
	return error;
}
