/* SPDX-License-Identifier: Apache-2.0 */
/*
 * recover.c: an earlier life of this worker, of this boot of this host and provably dead, left claims behind. Nobody
 * needs to wait until the leader takes them for lost: once nothing of that life runs any more they are given back; nor
 * does the leader take them for lost before.
 * Nothing is counted against a task unless it carried the "started" mark (zkq-znodes(7), "Lost workers and suspects").
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "core/worker/state.h"

#define LIFE_CLAIMS_MAX 100  /* in one multi, and what else has one znode with the last */
#define LIFE_ATTEMPTS_MAX 20 /* then the leader will see to it */
#define VOUCH_PART 4 /* of lost_after: what has not ended by then may do so after the leader has revoked its claim */

static uint64_t
arg_of(const struct recovery *life, int index)
{
	return (uint64_t)life->epoch << 32 | (uint32_t)index;
}

static void
drop_claims(struct recovery *life)
{
	free(life->claims);
	life->claims = NULL;
	life->claim_count = life->waiting = 0;
	life->live_count = life->orders.count = 0;
}

static void
finish_incarnation(struct worker *worker)
{
	struct recovery *life = &worker->earlier;

	drop_claims(life);
	life->state = RECOVER_NONE;
	life->epoch++;
}

static void
read_dir(struct worker *worker)
{
	struct recovery *life = &worker->earlier;

	/* The claims of the running incarnation must never be returned as orphans. */
	assert(strcmp(life->inc, worker->inc) != 0);
	drop_claims(life);
	arena_reset(&life->arena);
	life->epoch++;
	life->state = RECOVER_DIR;
	plan_get(worker->plan, TAG_EARLIER_FOLDER, arg_of(life, 0), node_dir(worker->name, life->inc), REC_REPORT,
	    false);
}

/* Something has changed under our hands: from its report on. */
static void
restart_reading(struct worker *worker)
{
	struct recovery *life = &worker->earlier;

	if (++life->attempts > LIFE_ATTEMPTS_MAX) {
		plan_note(worker->plan, NOTE_WARNING,
		    "worker %s: leaves the tasks of its earlier life %s to the leader", worker->name, life->inc);
		finish_incarnation(worker);
		return;
	}
	read_dir(worker);
}

void
recover_again(struct worker *worker)
{
	finish_incarnation(worker);
	worker->earlier.count = 0;
	worker->earlier.wanted = true;
}

void
recover_free(struct worker *worker)
{
	drop_claims(&worker->earlier);
	resolved_free(&worker->earlier.resolved);
	arena_free(&worker->earlier.arena);
	free(worker->earlier.incs);
}

static void
sweep_processes(struct worker *worker)
{
	struct recovery *life = &worker->earlier;
	struct effect *effect = plan_effect(worker->plan, FX_SWEEP);

	assert(life->state == RECOVER_PROBING && life->inc[0]);
	memcpy(effect->sweep.inc, life->inc, sizeof effect->sweep.inc);
	life->state = RECOVER_SWEEPING;
	life->vouch_at_ms = worker->now_ms + life->report.lost_after_ms / VOUCH_PART;
}

/*
 * Something of that life does not die. Its session is over, so the leader would soon take its tasks for lost and let
 * them run again: now ours stands for it, as one of its own would if it had come back.
 */
static void
vouch(struct worker *worker)
{
	struct recovery *life = &worker->earlier;
	struct plan *plan = worker->plan;
	struct record record = { .kind = REC_REPORT };

	assert(life->state == RECOVER_SWEEPING && !life->swept);
	life->vouch_at_ms = INT64_MAX;
	life->state = RECOVER_VOUCHING;
	life->report.r++;
	record.report = life->report;
	resolved_save(&life->resolved, &plan->arena, &record.report);
	struct zk_request *multi = step_txn(worker, "vouch", TAG_EARLIER_VOUCH, arg_of(life, 0));
	add_create(plan, multi, node_live(worker->name, life->inc, life->report.r), CREATE_EPHEMERAL, NULL);
	add_set(plan, multi, node_dir(worker->name, life->inc), life->version, &record);
	plan_note(plan, NOTE_WARNING,
	    "worker %s: processes of its earlier life %s do not die; the tasks that it had run nowhere else until they "
	    "have "
	    "ended",
	    worker->name, life->inc);
}

static void
list_dir(struct worker *worker)
{
	struct recovery *life = &worker->earlier;

	life->state = RECOVER_LISTING;
	plan_list(worker->plan, TAG_EARLIER_LIST, arg_of(life, 0), node_dir(worker->name, life->inc), false);
}

static void
on_dir_read(struct worker *worker, const struct zk_reply *reply)
{
	struct recovery *life = &worker->earlier;
	const struct rec_report *report = &reply->record.report;

	assert(life->state == RECOVER_DIR);
	if (reply->rc != RC_OK || reply->bad || reply->record.kind != REC_REPORT || !report->process.host ||
	    !report->process.boot || strcmp(report->process.host, worker->self.process.host) != 0 ||
	    strcmp(report->process.boot, worker->self.process.boot) != 0) {
		finish_incarnation(
		    worker); /* gone, or not ours to judge: another boot may be another machine of that name */
		return;
	}
	life->version = reply->stat.version;
	life->report = *report;
	life->report.draining = true; /* it takes nothing any more: the leader may delete the empty folder at once */
	/* These strings and lists belong to the reply, and no longer matter. */
	life->report.unfit = life->report.keys = NULL;
	life->report.unstarted_count = life->report.streak_count = 0;
	life->report.process.host = arena_string(&life->arena, report->process.host);
	life->report.process.boot = arena_string(&life->arena, report->process.boot);
	resolved_load(&life->resolved, report);
	if (life->swept) {
		list_dir(worker);
	} else {
		life->state = RECOVER_PROBING;
		step_probe(worker, &life->report.process);
	}
}

void
recover_probed(struct worker *worker, bool dead)
{
	if (worker->earlier.state != RECOVER_PROBING)
		return;
	if (dead)
		sweep_processes(worker);
	else
		finish_incarnation(worker);
}

void
recover_swept(struct worker *worker, const char *inc)
{
	struct recovery *life = &worker->earlier;

	if ((life->state != RECOVER_SWEEPING && life->state != RECOVER_VOUCHING) || strcmp(life->inc, inc) != 0)
		return;
	life->swept = true;
	if (life->state == RECOVER_VOUCHING)
		return; /* the answer to that goes on */
	if (worker->connected)
		list_dir(worker);
	else
		recover_again(worker);
}

/* ---- returning ---- */

/* How the claim is to be returned, now that all is known of it. */
static void
decide_return(struct recover_claim *claim)
{
	if (claim->gone || claim->leave_it || claim->version == 0)
		return;
	claim->past.crashes += claim->past.suspect;
	/*
	 * A mark means that it may have run: the leader ends or holds those that must not just run again, and those
	 * that crash their workers.
	 */
	if (class_wants_mark(claim->mode, claim->on_lost) ||
	    loss_limit_reached(claim->past.crashes, claim->crash_limit))
		claim->leave_it = true;
}

/* beside: it has one znode with the claim before. */
static void
add_return(struct worker *worker, struct zk_request *multi, const struct recover_claim *claim, bool beside)
{
	struct plan *plan = worker->plan;
	struct record record = { .kind = REC_RETRY, .retry = claim->past };
	const struct node *node = &claim->node;
	struct node retry = node_of_token(NODE_RETRY, node->queue, node->seg, node->task.token);
	struct rec_attempt attempt = { .number = node->run,
		.end = ATTEMPT_LOST,
		.reason_code = END_WORKER_RESTARTED,
		.worker = worker->name,
		.ended_wall_ms = worker->wall_ms };

	record.retry.losses++;
	record.retry.suspect = !claim->service && (claim->past.suspect || lost_is_suspect(record.retry.losses));
	record.retry.delay_ms = 0;
	retry_add(&plan->arena, &record.retry, &attempt, "its worker ended while it had the task",
	    arena_printf(&plan->arena, "worker %s", worker->name), worker->wall_ms);
	if (!beside)
		add_delete(plan, multi, *node, claim->version);
	if (claim->has_retry)
		add_set(plan, multi, retry, ANY_VERSION, &record);
	else
		add_create(plan, multi, retry, 0, &record);
}

/*
 * Whether the claim has one znode with the one before. Of these all go back, and at once: none has run or been marked.
 */
static bool
shares_znode(const struct recovery *life, int index)
{
	return index > 0 && claim_same_znode(&life->claims[index - 1].node, &life->claims[index].node);
}

static void
send_returns(struct worker *worker)
{
	struct recovery *life = &worker->earlier;
	struct plan *plan = worker->plan;
	int from = life->sent_from + life->sent_count, count = 0, end = from;

	assert(life->state == RECOVER_READING || life->state == RECOVER_RETURNING);
	assert(life->waiting == 0 && from <= life->claim_count);
	while (end < life->claim_count && (count < LIFE_CLAIMS_MAX || shares_znode(life, end))) {
		const struct recover_claim *claim = &life->claims[end++];

		count += !claim->gone && !claim->leave_it;
	}
	life->sent_from = from;
	life->sent_count = end - from;
	if (!count && !life->live_count && !life->orders.count) {
		finish_incarnation(worker);
		return;
	}
	struct resolved then;
	struct record record = { .kind = REC_REPORT };
	record.report = life->report;
	resolved_copy(&then, &life->resolved);
	for (int i = from; i < end; i++)
		if (!life->claims[i].gone && !life->claims[i].leave_it)
			resolved_return(&then, life->claims[i].node.n, life->claims[i].node.n);
	resolved_save(&then, &plan->arena, &record.report);
	resolved_free(&then);
	life->state = RECOVER_RETURNING;
	struct zk_request *multi = step_txn(worker, "recover", TAG_EARLIER_RETURN, arg_of(life, 0));
	for (int i = 0; i < life->live_count; i++)
		add_delete(plan, multi, node_live(worker->name, life->inc, life->live[i]), ANY_VERSION);
	order_delete(worker, multi, life->inc, &life->orders);
	for (int i = from; i < end; i++)
		if (!life->claims[i].gone && !life->claims[i].leave_it)
			add_return(worker, multi, &life->claims[i], shares_znode(life, i));
	add_set(plan, multi, node_dir(worker->name, life->inc), life->version, &record);
	if (count)
		plan_note(plan, NOTICE, "worker %s: gives back %d tasks of its earlier life %s", worker->name, count,
		    life->inc);
}

/* Whether our change of its folder went in; else what must be done is on its way. */
static bool
change_applied(struct worker *worker, const struct zk_reply *reply)
{
	if (reply->rc == RC_OK) {
		renew_proved(worker, reply->sent_ms);
		worker->earlier.version++;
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
	struct recovery *life = &worker->earlier;

	assert(life->state == RECOVER_VOUCHING);
	if (!change_applied(worker, reply))
		return;
	life->state = RECOVER_SWEEPING;
	if (life->swept)
		list_dir(worker);
}

static void
on_returned(struct worker *worker, const struct zk_reply *reply)
{
	struct recovery *life = &worker->earlier;

	assert(life->state == RECOVER_RETURNING);
	if (!change_applied(worker, reply))
		return;
	life->live_count = life->orders.count = 0;
	for (int i = life->sent_from; i < life->sent_from + life->sent_count; i++)
		if (!life->claims[i].gone && !life->claims[i].leave_it)
			resolved_return(&life->resolved, life->claims[i].node.n, life->claims[i].node.n);
	send_returns(worker);
}

/* ---- what must be known of its claims ---- */

static void
all_read(struct worker *worker)
{
	struct recovery *life = &worker->earlier;

	for (int i = 0; i < life->claim_count; i++)
		decide_return(&life->claims[i]);
	life->sent_from = life->sent_count = 0;
	send_returns(worker);
}

/* Those of a znode that are not over. */
static void
add_claims(struct recovery *life, const struct node *znode)
{
	for (int place = 0; place < claim_count(znode); place++) {
		struct recover_claim *claim = &life->claims[life->claim_count];

		if (znode->together > 1 && resolved_has(&life->resolved, znode->n + (uint64_t)place))
			continue;
		claim->node = claim_at(znode, place);
		claim->crash_limit = CRASH_LIMIT;
		life->claim_count++;
	}
}

static void
on_listed(struct worker *worker, const struct zk_reply *reply)
{
	struct recovery *life = &worker->earlier;
	struct plan *plan = worker->plan;

	assert(life->state == RECOVER_LISTING && !life->claims);
	if (reply->rc != RC_OK) {
		finish_incarnation(worker);
		return;
	}
	size_t room = 1;

	for (int i = 0; i < reply->child_count; i++)
		room += (size_t)claim_count(&reply->children[i]);
	life->claims = xcalloc(room, sizeof *life->claims);
	for (int i = 0; i < reply->child_count; i++) {
		const struct node *node = &reply->children[i];

		if (node->kind == NODE_LIVE && life->live_count < (int)(sizeof life->live / sizeof life->live[0])) {
			life->live[life->live_count++] = node->r;
		} else if (node->kind == NODE_ORDER) {
			order_add(&life->orders, node->n, node->verb);
		} else if (node->kind == NODE_CLAIM) {
			add_claims(life, node);
		}
	}
	life->state = RECOVER_READING;
	for (int i = 0; i < life->claim_count; i++) {
		const struct node *node = &life->claims[i].node;

		if (node->together > 1)
			continue;
		life->waiting++;
		plan_exists(plan, TAG_EARLIER_CLAIM, arg_of(life, i), *node, false);
		if (node->run < 2)
			continue;
		life->waiting++;
		plan_get(plan, TAG_EARLIER_RETRY, arg_of(life, i),
		    node_of_token(NODE_RETRY, node->queue, node->seg, node->task.token), REC_RETRY, false);
	}
	if (!life->waiting)
		all_read(worker);
}

static void
read_class(struct worker *worker, const struct recover_claim *claim, uint64_t arg)
{
	worker->earlier.waiting++;
	plan_get(worker->plan, TAG_EARLIER_CLASS, arg,
	    node_of_hash(NODE_CLASS, claim->node.queue, claim->node.task.class_hash), REC_CLASS, false);
}

static void
on_claim_read(struct worker *worker, const struct zk_reply *reply)
{
	struct recovery *life = &worker->earlier;
	struct recover_claim *claim = &life->claims[(uint32_t)reply->arg];

	assert(life->state == RECOVER_READING && life->waiting > 0);
	assert((uint32_t)reply->arg < (uint32_t)life->claim_count);
	life->waiting--;
	switch (reply->tag) {
	case TAG_EARLIER_CLAIM:
		claim->gone = reply->rc == RC_NONODE;
		claim->leave_it = claim->leave_it || (reply->rc != RC_OK && reply->rc != RC_NONODE);
		claim->version = reply->rc == RC_OK ? reply->stat.version : 0;
		if (claim->version != 0)
			read_class(worker, claim, reply->arg);
		break;
	case TAG_EARLIER_RETRY:
		claim->has_retry = reply->rc == RC_OK;
		if (reply->rc == RC_OK && !reply->bad && reply->record.kind == REC_RETRY)
			retry_copy(&life->arena, &reply->record.retry, &claim->past);
		else if (reply->rc != RC_NONODE)
			claim->leave_it = true;
		/* This loss would make it a suspect, unless its class says that it is a service. */
		if (!claim->past.suspect && lost_is_suspect(claim->past.losses + 1))
			read_class(worker, claim, reply->arg);
		break;
	default:
		if (reply->rc != RC_OK || reply->bad || reply->record.kind != REC_CLASS ||
		    !reply->record.class.hash_matches) {
			claim->leave_it = true;
			break;
		}
		claim->mode = reply->record.class.mode;
		claim->on_lost = reply->record.class.on_lost;
		claim->service = reply->record.class.service;
		if (reply->record.class.crash_limit)
			claim->crash_limit = reply->record.class.crash_limit;
		break;
	}
	if (!life->waiting)
		all_read(worker);
}

static void
on_incarnations_listed(struct worker *worker, const struct zk_reply *reply)
{
	struct recovery *earlier = &worker->earlier;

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

		if (node->kind == NODE_FOLDER && strcmp(node->worker, worker->name) == 0 &&
		    strcmp(node->inc, worker->inc) != 0)
			memcpy(earlier->incs[earlier->count++], node->inc, INC_MAX + 1);
	}
}

bool
recover_idle(const struct worker *worker)
{
	return !worker->earlier.wanted && !worker->earlier.busy && !worker->earlier.count &&
	    worker->earlier.state == RECOVER_NONE;
}

void
recover_drive(struct worker *worker)
{
	struct recovery *life = &worker->earlier;

	assert(worker->connected && worker->reg.state == REG_DONE);
	if (life->state == RECOVER_SWEEPING && step_due(worker, life->vouch_at_ms))
		vouch(worker);
	if (worker->stop.wanted || !worker->listing.done || life->state != RECOVER_NONE || worker->earlier.busy)
		return;
	if (worker->earlier.wanted) {
		worker->earlier.wanted = false;
		worker->earlier.busy = true;
		plan_list(worker->plan, TAG_EARLIER, 0, node_plain(NODE_ASSIGN), false);
	} else if (worker->earlier.count) {
		memcpy(life->inc, worker->earlier.incs[--worker->earlier.count], sizeof life->inc);
		life->attempts = 0;
		life->swept = false;
		read_dir(worker);
	}
}

void
recover_reply(struct worker *worker, const struct zk_reply *reply)
{
	struct recovery *life = &worker->earlier;

	if (reply->tag == TAG_EARLIER) {
		on_incarnations_listed(worker, reply);
		return;
	}
	if (reply->arg >> 32 != life->epoch || life->state == RECOVER_NONE)
		return;
	if (step_unanswered(reply)) {
		recover_again(worker); /* what a lost reply had done is seen in the folder */
		return;
	}
	switch (reply->tag) {
	case TAG_EARLIER_FOLDER:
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
