/* SPDX-License-Identifier: Apache-2.0 */
/*
 * request_wait.c: waits for the effect of stored requests; see request_group.h.
 *
 * The leader deletes a request once it is fully applied, and the tasks then show the outcome. If some of them are still
 * running, it first rewrites the request to name only those.
 */
#include "config.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/util/alloc.h"
#include "lib/handle/method.h"
#include "lib/methods/task/request_group.h"
#include "lib/reader/describe.h"

#define WATCHED_MAX 1000 /* a reconnect must send all watches of the session in one request */
/* The minimum interval between listings during a migration; other tasks change a segment constantly. */
#define MOVED_POLL_MS 1000
/*
 * A hold or update of a waiting task takes effect within this time. After it, the remaining tasks are polled, because
 * they may be running.
 */
#define POLL_DELAY_MS 300
#define POLL_INTERVAL_MS 1000
#define POLL_TASKS_MAX 1000

/* ---- updates ---- */

/* Returns true if the listing shows that the task lacks one of the requested changes. */
static bool
differs_from_update(const struct listed_task *task, const struct rec_request *wanted)
{
	if (wanted->priority >= 0 && wanted->priority != task->name.priority)
		return true;
	if (wanted->no_deps && task->blocked)
		return true;
	if (wanted->max_running && wanted->max_running != task->max_running)
		return true;
	return wanted->start_at_ms > 0 && wanted->start_at_ms != task->start_at_ms;
}

/*
 * Returns the outcome of an update for a task that still waits for its dependencies. A new start time does not remove
 * them, so that is an error if the task was to start at once, and a warning for a later time.
 */
static struct task_verdict
verdict_of_blocked(const struct change *change, const struct task_id *id)
{
	static const char message[] = "the start time is set, but the task still waits for other tasks; "
				      "to start it without them, add --no-deps";
	struct task_verdict verdict = { .message = change->kind->applied };

	if (change->wanted.start_at_ms == 0)
		verdict = verdict_of_conflict("Blocked", message);
	else if (change->wanted.start_at_ms > 0)
		verdict.warning = message;
	verdict.applied = true;
	verdict.task = describe_task(id, "blocked");
	return verdict;
}

static struct task_verdict
verdict_of_update(const struct change *change, const struct target *target, bool applied)
{
	const struct task_id *id = &target->selected->id;

	if (applied && target->listed.blocked)
		return verdict_of_blocked(change, id);
	if (applied)
		return verdict_of_success(change);
	if (change->wanted.no_deps && target->listed.blocked && token_is_member(id->token, NULL, NULL))
		return verdict_of_conflict("Blocked",
		    "not changed: dependencies between the members of a job cannot be removed");
	if (change->wanted.max_running)
		return verdict_of_conflict("Superseded",
		    "not changed: another request has set a different limit since");
	return verdict_of_conflict("NotWaiting", change->kind->busy);
}

/* Checks whether the task has the requested time limit. The leader cannot set one if the data is not a valid task. */
static void
on_task_data(void *context, const struct zk_reply *reply)
{
	struct change *change = context;
	struct target *target = (struct target *)(uintptr_t)reply->arg;
	const bool has_data = reply->stat.length > 0;

	if (!request_group_check(target->group, reply) || reply->rc == RC_NONODE)
		return;
	if (has_data && (reply->bad || reply->record.task.invalid))
		change_finish(change, target,
		    verdict_of_rc(RC_INVALID,
			"not changed: the task's data is invalid; locate it with zkq explain, or end the task with "
			"zkq cancel"));
	else
		change_accept(change, target,
		    verdict_of_update(change, target,
			has_data && reply->record.task.time_limit_ms == change->wanted.time_limit_ms));
}

static int
confirm_updates(struct change *change, const struct request_round *round)
{
	struct zkq_call *call = change->call;
	int error = ZKQ_OK;

	EACH_GROUP (group, round) {
		EACH_TARGET (target, group) {
			if (!target->listed.live)
				continue;

			const bool differs = differs_from_update(&target->listed, &change->wanted);
			if (differs || change->wanted.time_limit_ms < 0)
				change_accept(change, target, verdict_of_update(change, target, !differs));
			else
				plan_get(&call->plan, 0, (uintptr_t)target,
				    node_task(group->id->queue, group->id->seg, &target->listed.name), REC_TASK, false);
		}
		if (call->plan.count >= REQUESTS_MAX)
			error = call_read(call, on_task_data, change);
		if (error != ZKQ_OK)
			return error;
	}
	return call_read(call, on_task_data, change);
}

/* ---- holds and migrations ---- */

static void
confirm_holds(struct change *change, const struct request_round *round)
{
	EACH_GROUP (group, round)
		EACH_TARGET (target, group) {
			if (target->listed.live && target->listed.held)
				change_finish(change, target, verdict_of_success(change));
			else if (target->listed.live && group->evidence == EVIDENCE_LISTING)
				change_finish(change, target,
				    verdict_of_conflict("Superseded", change->kind->superseded));
		}
}

/* A migration is also over if it was withdrawn or the worker is gone, so only the task shows whether it succeeded. */
static void
check_moved(struct change *change, struct target *target, json_t *task)
{
	const char *to = change->to;

	if (has_string(task, "worker", to))
		change_finish(change, target,
		    (struct task_verdict){
			.applied = true, .message = arena_printf(&change->call->arena, "is on %s", to) });
	else
		change_finish(change, target, verdict_of_conflict("Superseded", change->kind->superseded));
}

static int
confirm_moves(struct change *change, const struct request_round *round)
{
	int unbound = 0;

	EACH_GROUP (group, round)
		EACH_TARGET (target, group) {
			if (target->listed.live && target->listed.bound) {
				group->due_ms = link_now_ms() + MOVED_POLL_MS;
			} else if (target->listed.live) {
				target->stage = STAGE_UNBOUND;
				unbound++;
			}
		}

	if (unbound)
		return change_review(change, STAGE_UNBOUND, unbound, NULL, check_moved);
	return ZKQ_OK;
}

/* ---- cancellations ---- */

static void
on_ended(void *context, const struct answer *answer)
{
	struct target *target = ((struct target **)context)[answer->index];
	struct change *change = target->group->change;

	if (answer->kind == ANSWER_RESULT)
		change_finish(change, target,
		    verdict_of_result(change, target, describe_result(&answer->task_id, &answer->result)));
	else if (answer->kind == ANSWER_NOTASK)
		change_finish(change, target, verdict_of_missing(change, target));
	else
		change_finish(change, target,
		    (struct task_verdict){ .error = error_of_refusal(answer), .message = answer->text });
}

/* Lets the submitter wait for the results of the remaining tasks. Does not block. */
static void
watch_results(struct request_group *group)
{
	struct zkq_call *call = group->change->call;
	struct target **targets = arena_alloc(&call->arena, (size_t)group->count * sizeof *targets);
	struct task_id *ids = xcalloc((size_t)group->count, sizeof *ids);
	struct call work = { .kind = CALL_WAIT, .ids.ids = ids };

	assert(!group->results.call);
	EACH_TARGET (target, group) {
		targets[work.ids.count] = target;
		ids[work.ids.count++] = target->selected->id;
	}

	group->evidence = EVIDENCE_RESULTS;
	submission_start(call, &group->results, work, on_ended, targets);
	free(ids);
}

/* ---- request znodes ---- */

static bool
is_watched_znode(const struct request_group *group, const struct node *node)
{
	if (node->seg != group->id->seg || strcmp(node->queue, group->id->queue) != 0)
		return false;
	if (group->evidence == EVIDENCE_LISTING)
		return node->kind == NODE_SEGMENT;
	return node->kind == NODE_REQUEST && strcmp(node->task.token, group->name) == 0;
}

/* Makes the next round read a group's evidence again. After a reconnect, that applies to all groups. */
static void
on_watch(void *context, const struct core_event *event)
{
	const bool fired = event->kind == EV_WATCH;

	if (fired && event->watch.node.kind != NODE_REQUEST && event->watch.node.kind != NODE_SEGMENT)
		return;

	for (struct request_group *group = context; group; group = group->next) {
		if (!group->watched || (fired && !is_watched_znode(group, &event->watch.node)))
			continue;
		group->watched = false;
		/*
		 * A watch reports the first change, so a deletion proves that the leader never rewrote the request: it
		 * has cancelled all tasks while they waited. They must still have results, because a forced deletion of
		 * the queue also deletes requests unchanged.
		 */
		if (fired && group->change->wait == WAIT_CANCELLED)
			group->evidence = event->watch.kind == WATCH_DELETED ? EVIDENCE_LISTING : EVIDENCE_RESULTS;
		call_wake(group->change->call);
	}
}

static void
on_request(void *context, const struct zk_reply *reply)
{
	struct request_group *group = (struct request_group *)(uintptr_t)reply->arg;

	if (!request_group_check(group, reply))
		return;
	if (group->change->wait == WAIT_CANCELLED && (reply->rc == RC_NONODE || reply->stat.version > 0)) {
		group->evidence = EVIDENCE_RESULTS;
	} else if (reply->rc == RC_NONODE) {
		group->evidence = EVIDENCE_LISTING;
	} else {
		group->version = reply->stat.version;
		group->watched = true;
	}
}

/* Reads and watches the requests, and keeps only those groups in the round whose tasks may show an effect now. */
static int
read_requests(const struct change *change, struct request_round *round)
{
	int kept = 0;

	/* Unlike exists, get leaves no watch on a missing znode. */
	EACH_GROUP (group, round)
		if (group->evidence == EVIDENCE_REQUEST)
			plan_get(&round->call->plan, 0, (uintptr_t)group, request_group_node(group, NODE_REQUEST),
			    REC_BYTES, true);

	const int error = call_read(round->call, on_request, NULL);

	EACH_GROUP (group, round)
		if (group->evidence == EVIDENCE_LISTING || (change->wait == WAIT_HELD && group->version > 0))
			round->groups[kept++] = group;
	round->count = kept;
	return error;
}

/* ---- rounds ---- */

static int
confirm_round(struct change *change, struct request_round *round)
{
	int error = read_requests(change, round);

	if (error == ZKQ_OK && change->wait != WAIT_DELETED)
		error = request_round_list(round);
	if (error != ZKQ_OK)
		return error;

	switch (change->wait) {
	case WAIT_DELETED:
		EACH_GROUP (group, round)
			EACH_TARGET (target, group)
				change_accept(change, target, verdict_of_success(change));
		return ZKQ_OK;
	case WAIT_CANCELLED:
		EACH_GROUP (group, round)
			group->evidence = EVIDENCE_RESULTS;
		return ZKQ_OK;
	case WAIT_HELD:
		confirm_holds(change, round);
		break;
	case WAIT_MOVED:
		error = confirm_moves(change, round);
		break;
	default:
		assert(change->wait == WAIT_UPDATED);
		error = confirm_updates(change, round);
	}

	if (error != ZKQ_OK)
		return error;
	return request_round_find_ended(round);
}

/* Adds the groups whose evidence must be read. Returns when the next of the others is due, or NEVER. */
static int64_t
choose_groups(struct request_round *round, struct request_group *groups)
{
	int64_t wake_ms = NEVER;
	int watches = 0;

	for (struct request_group *group = groups; group && watches < WATCHED_MAX; group = group->next) {
		if (group->results.call || request_group_is_finished(group))
			continue;
		if (group->evidence == EVIDENCE_RESULTS)
			watch_results(group);
		else if (group->watched || request_round_add(round, group, &wake_ms))
			watches++;
	}
	return wake_ms;
}

static int
await_groups(struct change *change, struct request_group *groups)
{
	int64_t poll_ms = change->poll ? link_now_ms() + POLL_DELAY_MS : NEVER;
	int error = ZKQ_OK;

	while (error == ZKQ_OK && change->unfinished > change->answered) {
		struct request_round round = { .call = change->call };
		const int64_t wake_ms = choose_groups(&round, groups);
		const int64_t now_ms = link_now_ms();
		const int unfinished = change->unfinished;

		if (round.count) {
			error = confirm_round(change, &round);
		} else if (now_ms >= poll_ms) {
			error = change_review(change, STAGE_REQUESTED, POLL_TASKS_MAX, NULL, change->poll);
			/*
			 * Pause for at least four times as long as the poll took, to leave most of the server's time to
			 * the dispatcher.
			 */
			poll_ms = link_now_ms() + POLL_INTERVAL_MS + 4 * (link_now_ms() - now_ms);
		} else {
			error = call_wait(change->call, MIN(wake_ms, poll_ms));
		}
		if (change->unfinished < unfinished)
			poll_ms = MAX(poll_ms, link_now_ms() + POLL_DELAY_MS);
	}
	return error;
}

int
request_await_all(struct change *change, struct request_group *stored)
{
	struct zkq_call *call = change->call;

	assert(change->wait != NO_WAIT && call->polling);
	/* Another client may reuse a name that is the token of a task, so the deletion of that znode proves nothing. */
	for (struct request_group *group = stored; group; group = group->next)
		if (change->wait == WAIT_RESULT || (change->wait == WAIT_CANCELLED && !group->random_name))
			group->evidence = EVIDENCE_RESULTS;

	call->on_watch = on_watch;
	call->watch_context = stored;

	const int error = await_groups(change, stored);

	call->on_watch = NULL;
	for (struct request_group *group = stored; group; group = group->next)
		submission_stop(&group->results);
	return error;
}
