/* SPDX-License-Identifier: Apache-2.0 */
/*
 * recover.c: returns the claims of an earlier incarnation of this worker without waiting for the leader to declare it
 * lost. This applies only to an incarnation from the same boot of the same host, whose runner is certainly dead.
 *
 * Its orphaned processes are killed first. While any survive, this worker keeps the old incarnation registered, so that
 * the leader does not reassign its tasks. A crash is counted against a task only if its claim has the "started" mark
 * (PROTOCOL.md, "Lost workers and suspects").
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/model/notification.h"
#include "core/util/alloc.h"
#include "core/worker/state.h"

#define RECOVER_CLAIMS_MAX 100  /* claims per transaction, exceeded only to complete a range */
#define RECOVER_ATTEMPTS_MAX 20 /* after this many conflicts, the incarnation is left to the leader */
#define VOUCH_PART 4 /* re-register an incarnation whose processes are still alive after lost_after / VOUCH_PART */

static uint64_t
arg_of(const struct recovery *recovery, int index)
{
	return (uint64_t)recovery->epoch << 32 | (uint32_t)index;
}

static void
drop_claims(struct recovery *recovery)
{
	free(recovery->claims);
	recovery->claims = NULL;
	recovery->claim_count = recovery->waiting = 0;
	recovery->live_count = recovery->orders.count = 0;
}

static void
finish_incarnation(struct worker *worker)
{
	struct recovery *recovery = &worker->recovery;

	drop_claims(recovery);
	recovery->state = RECOVER_NONE;
	recovery->epoch++;
}

static void
read_dir(struct worker *worker)
{
	struct recovery *recovery = &worker->recovery;

	/* The claims of the running incarnation must never be returned as orphans. */
	assert(strcmp(recovery->inc, worker->inc) != 0);
	drop_claims(recovery);
	arena_reset(&recovery->arena);
	recovery->epoch++;
	recovery->state = RECOVER_DIR;
	plan_get(worker->plan, TAG_EARLIER_REPORT, arg_of(recovery, 0), node_assignment(worker->name, recovery->inc),
	    REC_REPORT, false);
}

/* Starts over with the incarnation's report, after its znodes were changed concurrently. */
static void
restart_reading(struct worker *worker)
{
	struct recovery *recovery = &worker->recovery;

	if (++recovery->attempts > RECOVER_ATTEMPTS_MAX) {
		plan_note(worker->plan, NOTE_WARNING,
		    "worker %s: leaving the tasks of earlier incarnation %s to the leader", worker->name,
		    recovery->inc);
		finish_incarnation(worker);
		return;
	}
	read_dir(worker);
}

void
recover_restart(struct worker *worker)
{
	finish_incarnation(worker);
	worker->recovery.count = 0;
	worker->recovery.wanted = true;
}

void
recover_free(struct worker *worker)
{
	drop_claims(&worker->recovery);
	resolved_free(&worker->recovery.resolved);
	arena_free(&worker->recovery.arena);
	free(worker->recovery.incs);
}

static void
sweep_processes(struct worker *worker)
{
	struct recovery *recovery = &worker->recovery;
	struct effect *effect = plan_effect(worker->plan, FX_SWEEP);

	assert(recovery->state == RECOVER_PROBING && recovery->inc[0]);
	memcpy(effect->sweep.inc, recovery->inc, sizeof effect->sweep.inc);
	recovery->state = RECOVER_SWEEPING;
	recovery->vouch_at_ms = worker->now_ms + recovery->report.lost_after_ms / VOUCH_PART;
}

/*
 * Creates a live- znode for the old incarnation in the current session, because some of its processes cannot be killed.
 * Its own session has ended, so the leader would otherwise soon declare it lost and run its tasks a second time.
 */
static void
vouch(struct worker *worker)
{
	struct recovery *recovery = &worker->recovery;
	struct plan *plan = worker->plan;
	struct record record = { .kind = REC_REPORT };

	assert(recovery->state == RECOVER_SWEEPING && !recovery->swept);
	recovery->vouch_at_ms = INT64_MAX;
	recovery->state = RECOVER_VOUCHING;
	recovery->report.r++;
	record.report = recovery->report;
	resolved_save(&recovery->resolved, &plan->arena, &record.report);
	struct zk_request *multi = step_txn(worker, "vouch", TAG_EARLIER_VOUCH, arg_of(recovery, 0));
	add_create(plan, multi, node_live(worker->name, recovery->inc, recovery->report.r), CREATE_EPHEMERAL, NULL);
	add_set(plan, multi, node_assignment(worker->name, recovery->inc), recovery->version, &record);
	plan_note(plan, NOTE_WARNING,
	    "worker %s: processes of earlier incarnation %s cannot be killed; its tasks will not run elsewhere "
	    "until they exit",
	    worker->name, recovery->inc);
}

static void
list_dir(struct worker *worker)
{
	struct recovery *recovery = &worker->recovery;

	recovery->state = RECOVER_LISTING;
	plan_list(worker->plan, TAG_EARLIER_LIST, arg_of(recovery, 0), node_assignment(worker->name, recovery->inc),
	    false);
}

static void
on_dir_read(struct worker *worker, const struct zk_reply *reply)
{
	struct recovery *recovery = &worker->recovery;
	const struct rec_report *report = &reply->record.report;

	assert(recovery->state == RECOVER_DIR);
	if (reply->rc != RC_OK || reply->bad || reply->record.kind != REC_REPORT || !report->process.host ||
	    !report->process.boot || strcmp(report->process.host, worker->self.process.host) != 0 ||
	    strcmp(report->process.boot, worker->self.process.boot) != 0) {
		finish_incarnation(
		    worker); /* missing, or from another boot, which may be another machine with the same name */
		return;
	}
	recovery->version = reply->stat.version;
	recovery->report = *report;
	recovery->report.draining = true; /* lets the leader delete the assignment znode as soon as it is empty */
	/* Drop the strings and lists that point into the reply; they are no longer needed. */
	recovery->report.unhealthy_reason = recovery->report.keys = NULL;
	recovery->report.unstarted_count = recovery->report.streak_count = recovery->report.succeeded_count = 0;
	recovery->report.process.host = arena_string(&recovery->arena, report->process.host);
	recovery->report.process.boot = arena_string(&recovery->arena, report->process.boot);
	resolved_load(&recovery->resolved, report);
	if (recovery->swept) {
		list_dir(worker);
	} else {
		recovery->state = RECOVER_PROBING;
		step_probe(worker, &recovery->report.process);
	}
}

void
recover_probed(struct worker *worker, bool dead)
{
	if (worker->recovery.state != RECOVER_PROBING)
		return;
	if (dead)
		sweep_processes(worker);
	else
		finish_incarnation(worker);
}

void
recover_swept(struct worker *worker, const char *inc)
{
	struct recovery *recovery = &worker->recovery;

	if ((recovery->state != RECOVER_SWEEPING && recovery->state != RECOVER_VOUCHING) ||
	    strcmp(recovery->inc, inc) != 0)
		return;
	recovery->swept = true;
	if (recovery->state == RECOVER_VOUCHING)
		return; /* on_vouched() continues when the reply arrives */
	if (worker->connected)
		list_dir(worker);
	else
		recover_restart(worker);
}

/* ---- returning claims ---- */

/* Decides whether the claim can be returned or must be left to the leader, once all its data has been read. */
static void
decide_return(struct recover_claim *claim)
{
	if (claim->gone || claim->for_leader || claim->version == 0)
		return;
	claim->retry_record.crashes += claim->retry_record.suspect;
	/*
	 * The claim is marked as started, so its task may have run. Leave it to the leader if the task must not simply
	 * run again, or has crashed too many workers; the leader ends or holds it.
	 */
	if (class_needs_start_mark(claim->mode, claim->on_lost) ||
	    loss_limit_reached(claim->retry_record.crashes, claim->crash_limit))
		claim->for_leader = true;
}

/*
 * Adds the return of one claim, and records the loss in its retry record. same_znode: the claim is in the same range as
 * the previous one, so its znode is already being deleted.
 */
static void
add_return(struct worker *worker, struct zk_request *multi, const struct recover_claim *claim, bool same_znode)
{
	struct plan *plan = worker->plan;
	struct record record = { .kind = REC_RETRY, .retry = claim->retry_record };
	const struct node *node = &claim->node;
	struct node retry = node_of_token(NODE_RETRY, node->queue, node->seg, node->task.token);
	struct rec_attempt attempt = { .number = node->run,
		.end = ATTEMPT_LOST,
		.reason_code = END_WORKER_RESTARTED,
		.worker = worker->name,
		.ended_wall_ms = worker->wall_ms };

	record.retry.losses++;
	record.retry.suspect = !claim->service && node->task.class_hash != NOTIFICATION_CLASS_HASH &&
	    (claim->retry_record.suspect || lost_is_suspect(record.retry.losses));
	record.retry.delay_ms = 0;
	retry_add(&plan->arena, &record.retry, &attempt, "its worker exited while the task was assigned to it",
	    arena_printf(&plan->arena, "worker %s", worker->name), worker->wall_ms);
	if (!same_znode)
		add_delete(plan, multi, *node, claim->version);
	if (claim->has_retry)
		add_set(plan, multi, retry, ANY_VERSION, &record);
	else
		add_create(plan, multi, retry, 0, &record);
}

/*
 * Returns whether the claim shares its znode (a range) with the previous one. The claims of a range are returned
 * together, and none of them is marked as started.
 */
static bool
shares_znode(const struct recovery *recovery, int index)
{
	return index > 0 && claim_same_znode(&recovery->claims[index - 1].node, &recovery->claims[index].node);
}

static void
send_returns(struct worker *worker)
{
	struct recovery *recovery = &worker->recovery;
	struct plan *plan = worker->plan;
	int from = recovery->sent_from + recovery->sent_count, count = 0, end = from;

	assert(recovery->state == RECOVER_READING || recovery->state == RECOVER_RETURNING);
	assert(recovery->waiting == 0 && from <= recovery->claim_count);
	while (end < recovery->claim_count && (count < RECOVER_CLAIMS_MAX || shares_znode(recovery, end))) {
		const struct recover_claim *claim = &recovery->claims[end++];

		count += !claim->gone && !claim->for_leader;
	}
	recovery->sent_from = from;
	recovery->sent_count = end - from;
	if (!count && !recovery->live_count && !recovery->orders.count) {
		finish_incarnation(worker);
		return;
	}
	struct resolved resolved_after;
	struct record record = { .kind = REC_REPORT };
	record.report = recovery->report;
	resolved_copy(&resolved_after, &recovery->resolved);
	for (int i = from; i < end; i++)
		if (!recovery->claims[i].gone && !recovery->claims[i].for_leader)
			resolved_return(&resolved_after, recovery->claims[i].node.n, recovery->claims[i].node.n);
	resolved_save(&resolved_after, &plan->arena, &record.report);
	resolved_free(&resolved_after);
	recovery->state = RECOVER_RETURNING;
	struct zk_request *multi = step_txn(worker, "recover", TAG_EARLIER_RETURN, arg_of(recovery, 0));
	for (int i = 0; i < recovery->live_count; i++)
		add_delete(plan, multi, node_live(worker->name, recovery->inc, recovery->live[i]), ANY_VERSION);
	order_delete(worker, multi, recovery->inc, &recovery->orders);
	for (int i = from; i < end; i++) {
		multi->item = i;
		if (!recovery->claims[i].gone && !recovery->claims[i].for_leader)
			add_return(worker, multi, &recovery->claims[i], shares_znode(recovery, i));
	}
	multi->item = -1;
	add_set(plan, multi, node_assignment(worker->name, recovery->inc), recovery->version, &record);
	if (count)
		plan_note(plan, NOTICE, "worker %s: returning %d tasks of earlier incarnation %s", worker->name, count,
		    recovery->inc);
}

/*
 * Returns whether the transaction on the incarnation's assignment znode has committed. If not, a retry or a new
 * registration has been arranged.
 */
static bool
change_applied(struct worker *worker, const struct zk_reply *reply)
{
	if (reply->rc == RC_OK) {
		renew_confirmed(worker, reply->sent_ms);
		worker->recovery.version++;
		return true;
	}
	if (reply_refused(reply, OP_CHECK, NODE_LIVE, RC_NONODE) && worker->reg.state == REG_DONE)
		worker->reg.lost = true;
	else
		restart_reading(worker);
	return false;
}

static void
on_vouched(struct worker *worker, const struct zk_reply *reply)
{
	struct recovery *recovery = &worker->recovery;

	assert(recovery->state == RECOVER_VOUCHING);
	if (!change_applied(worker, reply))
		return;
	recovery->state = RECOVER_SWEEPING;
	if (recovery->swept)
		list_dir(worker);
}

/*
 * Repeats the last transaction without the claims of a segment whose retry records cannot be written, so that they do
 * not delay the tasks of other queues. This never splits a range, because its claims belong to one segment.
 */
static void
leave_segment_to_leader(struct worker *worker, const struct node *failed)
{
	struct recovery *recovery = &worker->recovery;

	for (int i = recovery->sent_from; i < recovery->claim_count; i++) {
		struct recover_claim *claim = &recovery->claims[i];

		if (claim->node.seg == failed->seg && strcmp(claim->node.queue, failed->queue) == 0)
			claim->for_leader = true;
	}
	plan_note(worker->plan, NOTE_WARNING,
	    "queue %s: cannot write the retry records of segment %u; leaving its tasks to the leader", failed->queue,
	    failed->seg);
	recovery->sent_count = 0;
	send_returns(worker);
}

static void
on_returned(struct worker *worker, const struct zk_reply *reply)
{
	struct recovery *recovery = &worker->recovery;

	assert(recovery->state == RECOVER_RETURNING);
	if (reply->refused.node == NODE_RETRY) {
		leave_segment_to_leader(worker, &recovery->claims[reply->refused.item].node);
		return;
	}
	if (!change_applied(worker, reply))
		return;
	recovery->live_count = recovery->orders.count = 0;
	for (int i = recovery->sent_from; i < recovery->sent_from + recovery->sent_count; i++)
		if (!recovery->claims[i].gone && !recovery->claims[i].for_leader)
			resolved_return(&recovery->resolved, recovery->claims[i].node.n, recovery->claims[i].node.n);
	send_returns(worker);
}

/* ---- reading claims ---- */

static void
all_read(struct worker *worker)
{
	struct recovery *recovery = &worker->recovery;

	for (int i = 0; i < recovery->claim_count; i++)
		decide_return(&recovery->claims[i]);
	recovery->sent_from = recovery->sent_count = 0;
	send_returns(worker);
}

/* Adds the claims of a znode to the recovery, skipping those of a range that are already resolved. */
static void
add_claims(struct recovery *recovery, const struct node *znode)
{
	for (int place = 0; place < claim_count(znode); place++) {
		struct recover_claim *claim = &recovery->claims[recovery->claim_count];

		if (znode->range_size > 1 && resolved_has(&recovery->resolved, znode->n + (uint64_t)place))
			continue;
		claim->node = claim_at(znode, place);
		claim->crash_limit = CRASH_LIMIT;
		recovery->claim_count++;
	}
}

static void
on_listed(struct worker *worker, const struct zk_reply *reply)
{
	struct recovery *recovery = &worker->recovery;
	struct plan *plan = worker->plan;

	assert(recovery->state == RECOVER_LISTING && !recovery->claims);
	if (reply->rc != RC_OK) {
		finish_incarnation(worker);
		return;
	}
	size_t room = 1;

	for (int i = 0; i < reply->child_count; i++)
		room += (size_t)claim_count(&reply->children[i]);
	recovery->claims = xcalloc(room, sizeof *recovery->claims);
	for (int i = 0; i < reply->child_count; i++) {
		const struct node *node = &reply->children[i];

		if (node->kind == NODE_LIVE &&
		    recovery->live_count < (int)(sizeof recovery->live / sizeof recovery->live[0])) {
			recovery->live[recovery->live_count++] = node->r;
		} else if (node->kind == NODE_ORDER) {
			order_add(&recovery->orders, node->n, node->verb);
		} else if (node->kind == NODE_CLAIM) {
			add_claims(recovery, node);
		}
	}
	recovery->state = RECOVER_READING;
	for (int i = 0; i < recovery->claim_count; i++) {
		const struct node *node = &recovery->claims[i].node;

		if (node->range_size > 1)
			continue;
		recovery->waiting++;
		plan_exists(plan, TAG_EARLIER_CLAIM, arg_of(recovery, i), *node, false);
		if (node->run < 2)
			continue;
		recovery->waiting++;
		plan_get(plan, TAG_EARLIER_RETRY, arg_of(recovery, i),
		    node_of_token(NODE_RETRY, node->queue, node->seg, node->task.token), REC_RETRY, false);
	}
	if (!recovery->waiting)
		all_read(worker);
}

static void
read_class(struct worker *worker, const struct recover_claim *claim, uint64_t arg)
{
	worker->recovery.waiting++;
	plan_get(worker->plan, TAG_EARLIER_CLASS, arg,
	    node_of_hash(NODE_CLASS, claim->node.queue, claim->node.task.class_hash), REC_CLASS, false);
}

static void
on_claim_read(struct worker *worker, const struct zk_reply *reply)
{
	struct recovery *recovery = &worker->recovery;
	struct recover_claim *claim = &recovery->claims[(uint32_t)reply->arg];

	assert(recovery->state == RECOVER_READING && recovery->waiting > 0);
	assert((uint32_t)reply->arg < (uint32_t)recovery->claim_count);
	recovery->waiting--;
	switch (reply->tag) {
	case TAG_EARLIER_CLAIM:
		claim->gone = reply->rc == RC_NONODE;
		claim->for_leader = claim->for_leader || (reply->rc != RC_OK && reply->rc != RC_NONODE);
		claim->version = reply->rc == RC_OK ? reply->stat.version : 0;
		if (claim->version != 0)
			read_class(worker, claim, reply->arg);
		break;
	case TAG_EARLIER_RETRY:
		claim->has_retry = reply->rc == RC_OK;
		if (reply->rc == RC_OK && !reply->bad && reply->record.kind == REC_RETRY)
			retry_copy(&recovery->arena, &reply->record.retry, &claim->retry_record);
		else if (reply->rc != RC_NONODE)
			claim->for_leader = true;
		/*
		 * This loss would make the task a suspect, which must run alone. Services are exempt, so read the class
		 * to find out whether it is one.
		 */
		if (!claim->retry_record.suspect && lost_is_suspect(claim->retry_record.losses + 1))
			read_class(worker, claim, reply->arg);
		break;
	default:
		if (reply->rc != RC_OK || reply->bad || reply->record.kind != REC_CLASS ||
		    !reply->record.class.hash_matches) {
			claim->for_leader = true;
			break;
		}
		claim->mode = reply->record.class.mode;
		claim->on_lost = reply->record.class.on_lost;
		claim->service = reply->record.class.service;
		if (reply->record.class.crash_limit)
			claim->crash_limit = reply->record.class.crash_limit;
		break;
	}
	if (!recovery->waiting)
		all_read(worker);
}

static void
on_incarnations_listed(struct worker *worker, const struct zk_reply *reply)
{
	struct recovery *earlier = &worker->recovery;

	assert(earlier->busy);
	earlier->busy = false;
	if (reply->rc != RC_OK) {
		earlier->wanted = step_unanswered(reply);
		return;
	}
	free(earlier->incs);
	earlier->count = 0;
	earlier->incs = xcalloc(1, (size_t)reply->child_count * sizeof *earlier->incs);
	for (int i = 0; i < reply->child_count; i++) {
		const struct node *node = &reply->children[i];

		if (node->kind == NODE_ASSIGNMENT && strcmp(node->worker, worker->name) == 0 &&
		    strcmp(node->inc, worker->inc) != 0)
			memcpy(earlier->incs[earlier->count++], node->inc, INC_MAX + 1);
	}
}

bool
recover_idle(const struct worker *worker)
{
	return !worker->recovery.wanted && !worker->recovery.busy && !worker->recovery.count &&
	    worker->recovery.state == RECOVER_NONE;
}

void
recover_drive(struct worker *worker)
{
	struct recovery *recovery = &worker->recovery;

	assert(worker->connected && worker->reg.state == REG_DONE);
	if (recovery->state == RECOVER_SWEEPING && step_due(worker, recovery->vouch_at_ms))
		vouch(worker);
	if (worker->stop.wanted || !worker->listing.done || recovery->state != RECOVER_NONE || worker->recovery.busy)
		return;
	if (worker->recovery.wanted) {
		worker->recovery.wanted = false;
		worker->recovery.busy = true;
		plan_list(worker->plan, TAG_EARLIER, 0, node_plain(NODE_ASSIGN), false);
	} else if (worker->recovery.count) {
		memcpy(recovery->inc, worker->recovery.incs[--worker->recovery.count], sizeof recovery->inc);
		recovery->attempts = 0;
		recovery->swept = false;
		read_dir(worker);
	}
}

void
recover_reply(struct worker *worker, const struct zk_reply *reply)
{
	struct recovery *recovery = &worker->recovery;

	if (reply->tag == TAG_EARLIER) {
		on_incarnations_listed(worker, reply);
		return;
	}
	if (reply->arg >> 32 != recovery->epoch || recovery->state == RECOVER_NONE)
		return;
	if (step_unanswered(reply)) {
		recover_restart(worker); /* reading the znodes again shows whether the request was applied */
		return;
	}
	switch (reply->tag) {
	case TAG_EARLIER_REPORT:
		on_dir_read(worker, reply);
		break;
	case TAG_EARLIER_LIST:
		on_listed(worker, reply);
		break;
	case TAG_EARLIER_VOUCH:
		on_vouched(worker, reply);
		break;
	case TAG_EARLIER_RETURN:
		on_returned(worker, reply);
		break;
	default:
		on_claim_read(worker, reply);
		break;
	}
}
