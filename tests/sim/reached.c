/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the states that a campaign must reach; see reached.h. */
#include "reached.h"

#include <stdlib.h>
#include <string.h>

#include "cluster_parts.h"
#include "codec/path.h"

const char *
reached_phrase(enum reached_kind kind)
{
	static const char *const phrases[REACHED_KINDS] = {
		[REACHED_SUBMIT_APPLIED] = "submit without reply: was applied",
		[REACHED_SUBMIT_NOT_APPLIED] = "submit without reply: was not applied",
		[REACHED_SUBMIT_RESOLVED_APPLIED] = "submit without reply resolved: found, told as accepted",
		[REACHED_SUBMIT_RESOLVED_NOT_APPLIED] =
		    "submit without reply resolved: not there, sent again, accepted",
		[REACHED_SUBMIT_TOLD_UNKNOWN] = "submit without reply: nobody can know any more, told so",
		[REACHED_ASSIGN_APPLIED] = "assign without reply: was applied",
		[REACHED_ASSIGN_NOT_APPLIED] = "assign without reply: was not applied",
		[REACHED_FINISH_APPLIED] = "finish without reply: was applied",
		[REACHED_FINISH_NOT_APPLIED] = "finish without reply: was not applied",
		[REACHED_LEADER_REFUSED] = "multi refused by the check of the leader",
		[REACHED_ASSIGN_REFUSED] = "assign refused by the check of the worker's session",
		[REACHED_REVOKE_REFUSED] = "revoke refused by the folder's version: the worker is back",
		[REACHED_LATE_RESULT] = "late result refused",
		[REACHED_WORKER_REFUSED] = "worker's multi refused by the check of its own session",
		[REACHED_STALE_SUBMITTER] = "segment rolled under a stale submitter",
		[REACHED_ROLL_CONTESTED] = "second roller refused",
		[REACHED_LEADER_CHANGE_IN_FLIGHT] = "dispatcher stops leading while a multi of it is in flight",
		[REACHED_ELECTION_IN_FLIGHT] = "servers' leader changes while a multi is in flight",
		[REACHED_SESSION_WITH_CLAIMS] = "worker's session ends while it has claims",
		[REACHED_REGISTERED_AGAIN] = "worker registers again and keeps its claims",
		[REACHED_PREDECESSOR] = "worker proves its predecessor dead",
		[REACHED_STALE_READ] = "read answered with what is no longer so",
		[REACHED_SELF_KILL] = "worker kills an attempt at the end of its lease",
		[REACHED_FROZEN] = "worker pauses an attempt at the end of its lease",
		[REACHED_FROZEN_KILLED] = "coordinator kills a paused attempt",
		[REACHED_PAUSE_LIMIT] = "paused attempt reaches its pause limit",
		[REACHED_THAWED] = "paused attempt resumes",
		[REACHED_START_REFUSED] = "start refused by the runner: no lease",
		[REACHED_EXCUSED] = "runner stopped beyond its lease",
		[REACHED_OVERLAP] = "two copies of an overlap task run",
		[REACHED_REQUEUE] = "claim of a lost worker taken back",
		[REACHED_HANDED_BACK] = "claim of a dead life handed back by the next one",
		[REACHED_MANY_REVOKED] = "znode of many claims taken from a lost worker",
		[REACHED_MANY_HANDED_BACK] = "znode of many claims handed back by the next life",
		[REACHED_MANY_PARTED] = "znode of many claims made anew for those that stay",
		[REACHED_UNSTARTED_RETURNED] = "claim given back before its start",
		[REACHED_SUSPECT_STARTED] = "attempt marked before its start",
		[REACHED_LOG_QUOTA] = "output over its quota",
		[REACHED_RETRY] = "failed attempt, tried again",
		[REACHED_TIMEOUT] = "result: timeout",
		[REACHED_LOST] = "result: lost",
		[REACHED_LOST_FAIL] = "result: lost, as its class asks for",
		[REACHED_LOST_HELD] = "held when its worker was lost, as its class asks for",
		[REACHED_FAILED_RETRIES] = "result: failed, retries used up",
		[REACHED_FAILED_CRASHES] = "result: failed, crash limit",
		[REACHED_FAILED_INVALID] = "result: failed, no task",
		[REACHED_RESTORE] = "ZooKeeper restored from a copy",
		[REACHED_RETENTION] = "result removed by retention",
		[REACHED_SEGMENT_DELETED] = "segment deleted",
		[REACHED_CANCEL_WAITING] = "cancel: waiting",
		[REACHED_CANCEL_DELAYED] = "cancel: delayed",
		[REACHED_CANCEL_HELD] = "cancel: held",
		[REACHED_CANCEL_CLAIMED] = "cancel: claimed",
		[REACHED_CANCEL_RUNNING] = "cancel: running",
		[REACHED_CANCEL_STOPPING] = "cancel: stopping",
		[REACHED_CANCEL_ENDED] = "cancel: ended",
		[REACHED_CANCEL_UNREAD] = "cancel: told without a look at the result",
		[REACHED_HOLD_WAITING] = "hold: waiting",
		[REACHED_HOLD_DELAYED] = "hold: delayed",
		[REACHED_HOLD_CLAIMED] = "hold: claimed",
		[REACHED_HOLD_RUNNING] = "hold: running or stopping",
		[REACHED_HOLD_ENDED] = "hold: ended",
		[REACHED_PARKED] = "held by the leader",
		[REACHED_GAVE_WAY] = "order to give way to a higher priority",
		[REACHED_MOVED] = "task moved to the worker that was asked for",
		[REACHED_RELEASED] = "hold released",
		[REACHED_SUBMITTED_HELD] = "submitted held",
		[REACHED_AT] = "submitted for a later time",
		[REACHED_EXPIRED] = "result: expired, by the leader",
		[REACHED_EXPIRED_CLAIMED] = "result: expired, by a worker",
		[REACHED_FAILURE_RETRIED] = "retry of a failed task",
		[REACHED_UPDATED] = "update of a waiting task",
		[REACHED_UPDATE_BUSY] = "update that comes too late",
		[REACHED_KEY_EXISTS] = "submit with a key that stands for a task",
		[REACHED_INBOX_MOVED] = "inbox task accepted",
		[REACHED_QUEUE_DELETED] = "queue deleted",
		[REACHED_ALERT_CHANGE] = "failing schedule reported again: changed",
		[REACHED_ALERT_DISMISSAL] = "failing schedule reported again: dismissed",
		[REACHED_ALERT_CAUSE] = "failing schedule reported again: new cause",
		[REACHED_DIGEST_FULL] = "full digest counts further failures",
		[REACHED_WALL_JUMP] = "wall clock of a machine jumps",
		[REACHED_SERVERS_JUMP] = "wall clock of the servers jumps",
		[REACHED_PAUSED_BEYOND_SESSION] = "process stopped for longer than its session goes on",
	};

	return phrases[kind];
}

void
reached_add(struct reached *to, const struct reached *what)
{
	for (int i = 0; i < REACHED_KINDS; i++)
		to->counts[i] += what->counts[i];
}

int
reached_missing(const struct reached *reached)
{
	int count = 0;

	for (int i = 0; i < REACHED_KINDS; i++)
		count += reached->counts[i] == 0;
	return count;
}

void
reached(struct cluster *cluster, enum reached_kind kind)
{
	cluster->reached.counts[kind]++;
}

static bool
has(const struct change *change, const char *text)
{
	return change->blob && strstr(change->blob->data, text);
}

/* ---- a multi that was refused ---- */

static void
refused(struct cluster *cluster, const struct txn *txn, const struct actor *actor)
{
	const struct raw_op *op = &txn->request->ops[txn->failed_op];
	struct node node;

	if (!path_parse(SIM_ROOT, op->path, &node))
		return;
	switch (actor->kind) {
	case ACTOR_DISPATCHER:
		if (op->kind == OP_CHECK && node.kind == NODE_CANDIDATE)
			reached(cluster, REACHED_LEADER_REFUSED);
		else if (op->kind == OP_CHECK && node.kind == NODE_LIVE)
			reached(cluster, REACHED_ASSIGN_REFUSED);
		else if (op->kind == OP_CHECK && node.kind == NODE_ASSIGNMENT)
			reached(cluster, REACHED_REVOKE_REFUSED);
		break;
	case ACTOR_WORKER:
		if (op->kind == OP_CHECK && node.kind == NODE_LIVE)
			reached(cluster, REACHED_WORKER_REFUSED);
		else if ((op->kind == OP_DELETE || op->kind == OP_CHECK) && node.kind == NODE_CLAIM)
			reached(cluster, REACHED_LATE_RESULT);
		break;
	case ACTOR_SUBMITTER:
		if (op->kind == OP_CHECK && node.kind == NODE_SEGMENT)
			reached(cluster, REACHED_STALE_SUBMITTER);
		else if (op->kind == OP_SET && (node.kind == NODE_SEGMENT || node.kind == NODE_TASKS))
			reached(cluster, REACHED_ROLL_CONTESTED);
		break;
	case ACTOR_PROGRAM:
	case ACTOR_PERSON:
		break;
	}
}

/* ---- one that was applied ---- */

static void
cancel_asked(struct cluster *cluster, const struct node *node)
{
	static const enum reached_kind kinds[] = {
		[PHASE_WAITING] = REACHED_CANCEL_WAITING,
		[PHASE_DELAYED] = REACHED_CANCEL_DELAYED,
		[PHASE_HELD] = REACHED_CANCEL_HELD,
		[PHASE_CLAIMED] = REACHED_CANCEL_CLAIMED,
		[PHASE_RUNNING] = REACHED_CANCEL_RUNNING,
		[PHASE_STOPPING] = REACHED_CANCEL_STOPPING,
		[PHASE_ENDED] = REACHED_CANCEL_ENDED,
	};
	enum phase phase = invariant_phase(cluster->invariant, node->queue, node->seg, node->task.token);

	if (phase != PHASE_NONE)
		reached(cluster, kinds[phase]);
}

static void
hold_asked(struct cluster *cluster, const struct node *node)
{
	static const enum reached_kind kinds[] = {
		[PHASE_WAITING] = REACHED_HOLD_WAITING,
		[PHASE_DELAYED] = REACHED_HOLD_DELAYED,
		[PHASE_HELD] = REACHED_HOLD_WAITING,
		[PHASE_CLAIMED] = REACHED_HOLD_CLAIMED,
		[PHASE_RUNNING] = REACHED_HOLD_RUNNING,
		[PHASE_STOPPING] = REACHED_HOLD_RUNNING,
		[PHASE_ENDED] = REACHED_HOLD_ENDED,
	};

	enum phase phase = invariant_phase(cluster->invariant, node->queue, node->seg, node->task.token);

	if (phase != PHASE_NONE)
		reached(cluster, kinds[phase]);
}

static void
request_created(struct cluster *cluster, const struct change *change, const struct node *node)
{
	struct node one = *node;

	for (const char *at = NULL; invariant_asked(node, change->blob, &at, one.task.token);) {
		if (has(change, "\"end\":"))
			cancel_asked(cluster, &one);
		if (has(change, "\"hold\":true"))
			hold_asked(cluster, &one);
	}
}

static void
retry_written(struct cluster *cluster, const struct change *change, const struct actor *actor)
{
	if (!actor || actor->kind != ACTOR_WORKER)
		return;
	if (has(change, "\"failures\":") && !has(change, "\"failures\":0"))
		reached(cluster, REACHED_RETRY);
}

/* What else the transaction does to that task. */
static bool
creates(const struct txn *txn, enum node_kind kind, const char *token)
{
	struct node node;

	for (int i = 0; i < txn->change_count; i++)
		if (txn->changes[i].kind == CHANGE_CREATE && path_parse(SIM_ROOT, txn->changes[i].path, &node) &&
		    node.kind == kind && strcmp(node.task.token, token) == 0)
			return true;
	return false;
}

static void
claim_deleted(struct cluster *cluster, const struct txn *txn, const struct node *node, const struct actor *actor)
{
	const char *token = node->task.token;

	if (actor && node->range_size > 1 && actor->kind == ACTOR_DISPATCHER)
		reached(cluster, REACHED_MANY_REVOKED);
	else if (actor && node->range_size > 1 && !runner_is(actor->runner, node->inc))
		reached(cluster, REACHED_MANY_HANDED_BACK);
	if (!actor || creates(txn, NODE_RESULT, token))
		return;
	if (actor->kind == ACTOR_DISPATCHER)
		reached(cluster, REACHED_REQUEUE);
	else if (actor->kind == ACTOR_WORKER && !runner_is(actor->runner, node->inc))
		reached(cluster, REACHED_HANDED_BACK);
	else if (actor->kind == ACTOR_WORKER &&
	    invariant_phase(cluster->invariant, node->queue, node->seg, token) == PHASE_CLAIMED)
		reached(cluster, REACHED_UNSTARTED_RETURNED);
}

static void
live_changed(struct cluster *cluster, const struct change *change, const struct node *node, const struct actor *actor)
{
	const struct znode *folder = tree_parent(ensemble_tree(cluster->ensemble), change->path);
	bool claims = false;
	struct node child_node, folder_node;

	for (const struct znode *child = folder && path_parse(SIM_ROOT, folder->path, &folder_node) ? folder->children
												    : NULL;
	     child && !claims; child = child->next) {
		name_parse(&folder_node, child->name, &child_node);
		claims = child_node.kind == NODE_CLAIM;
	}
	if (change->kind == CHANGE_CREATE && node->r > 1 && claims)
		reached(cluster, REACHED_REGISTERED_AGAIN);
	else if (change->kind == CHANGE_DELETE && !actor && claims)
		reached(cluster, REACHED_SESSION_WITH_CLAIMS);
	else if (change->kind == CHANGE_DELETE && actor && actor->kind == ACTOR_WORKER &&
	    !runner_is(actor->runner, node->inc))
		reached(cluster, REACHED_PREDECESSOR);
}

/* Whether the dispatcher whose candidate goes away was the one that led, and waits for the answer to a multi. */
static void
candidate_deleted(struct cluster *cluster, const struct change *change)
{
	for (int i = 0; i < cluster->actor_count; i++) {
		struct actor *actor = cluster->actors[i];
		struct dispatcher_view view;

		if (!actor_dispatcher(actor) || client_session(actor->client) != change->owner)
			continue;
		dispatcher_view(actor->state, &view);
		if (view.role == ROLE_LEADER && client_writes_outstanding(actor->client))
			reached(cluster, REACHED_LEADER_CHANGE_IN_FLIGHT);
	}
}

/* The task of a class that says so, or one that runs once at most. */
static bool
lost_as_asked(const struct cluster *cluster, const struct node *node)
{
	return invariant_treated(cluster->invariant, node->queue, node->seg, node->task.token, TREAT_FAIL);
}

static void
ended(struct cluster *cluster, const struct change *change, const struct node *node, const struct actor *actor)
{
	if (node->kind == NODE_RESULT && has(change, "\"state\":\"lost\",\""))
		reached(cluster, lost_as_asked(cluster, node) ? REACHED_LOST_FAIL : REACHED_LOST);
	if (node->kind == NODE_RESULT && has(change, "\"state\":\"timeout\",\""))
		reached(cluster, REACHED_TIMEOUT);
	if (node->kind == NODE_RESULT && has(change, "\"state\":\"expired\""))
		reached(cluster, actor && actor->kind == ACTOR_WORKER ? REACHED_EXPIRED_CLAIMED : REACHED_EXPIRED);
	if (node->kind == NODE_RESULT && has(change, "retries used up"))
		reached(cluster, REACHED_FAILED_RETRIES);
	if (node->kind == NODE_RESULT && has(change, "CrashLimit"))
		reached(cluster, REACHED_FAILED_CRASHES);
	if (node->kind == NODE_RESULT && has(change, "\"reason\":\"invalid"))
		reached(cluster, REACHED_FAILED_INVALID);
	if (has(change, "\"dropped_bytes\":") && !has(change, "\"dropped_bytes\":0"))
		reached(cluster, REACHED_LOG_QUOTA);
}

static void
applied(struct cluster *cluster, const struct txn *txn, const struct change *change, const struct actor *actor)
{
	struct node node;
	bool create = change->kind == CHANGE_CREATE, delete = change->kind == CHANGE_DELETE;

	if (!path_parse(SIM_ROOT, change->path, &node))
		return;
	switch (node.kind) {
	case NODE_REQUEST:
		if (create)
			request_created(cluster, change, &node);
		break;
	case NODE_CONDITION:
		if (node.condition.kind == CONDITION_AT && create)
			reached(cluster, REACHED_AT);
		if (node.condition.kind != CONDITION_HOLD)
			break;
		if (create)
			reached(cluster,
			    !actor || actor->kind != ACTOR_DISPATCHER ? REACHED_SUBMITTED_HELD
				: has(change, "its worker was lost")  ? REACHED_LOST_HELD
								      : REACHED_PARKED);
		else if (!creates(txn, NODE_RESULT, node.task.token))
			reached(cluster, REACHED_RELEASED);
		break;
	case NODE_RETRY:
		if (!delete)
			retry_written(cluster, change, actor);
		break;
	case NODE_CLAIM:
		if (delete)
			claim_deleted(cluster, txn, &node, actor);
		else if (create && actor && actor->kind == ACTOR_WORKER)
			reached(cluster, REACHED_MANY_PARTED);
		else if (!create)
			reached(cluster, REACHED_SUSPECT_STARTED);
		break;
	case NODE_ORDER:
		if (create && has(change, "preempted by a task of higher priority"))
			reached(cluster, REACHED_GAVE_WAY);
		break;
	case NODE_LIVE:
		live_changed(cluster, change, &node, actor);
		break;
	case NODE_CANDIDATE:
		if (delete)
			candidate_deleted(cluster, change);
		break;
	case NODE_LABEL:
		if (create && node.state == LABEL_RETRIED)
			reached(cluster, REACHED_FAILURE_RETRIED);
		break;
	case NODE_RESULT:
		if (create)
			ended(cluster, change, &node, actor);
		else if (delete &&actor && actor->kind == ACTOR_DISPATCHER)
			reached(cluster, REACHED_RETENTION);
		break;
	case NODE_SEGMENT:
		if (delete)
			reached(cluster, REACHED_SEGMENT_DELETED);
		break;
	case NODE_MOVED_TASK:
		if (create)
			reached(cluster, REACHED_INBOX_MOVED);
		break;
	case NODE_QUEUE:
		if (has(change, "\"deleted\":true"))
			reached(cluster, REACHED_QUEUE_DELETED);
		break;
	case NODE_TASK:
		if (change->kind == CHANGE_SET || (delete &&creates(txn, NODE_TASK, node.task.token)))
			reached(cluster, REACHED_UPDATED);
		break;
	default:
		break;
	}
}

void
reached_txn(struct cluster *cluster, const struct txn *txn, const struct actor *actor)
{
	if (txn->rc != RC_OK) {
		if (actor)
			refused(cluster, txn, actor);
		return;
	}
	for (int i = 0; i < txn->change_count; i++)
		applied(cluster, txn, &txn->changes[i], actor);
}
