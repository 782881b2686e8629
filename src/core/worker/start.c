/* SPDX-License-Identifier: Apache-2.0 */
/*
 * start.c: which claim is started next, and when. What must not run twice is marked as started before.
 */
#include <assert.h>

#include "core/worker/state.h"

#include "core/model/start_rule.h"

#define URGENT_READ_MS 100 /* a free slot waits so long for a more urgent claim that is being read */
#define PASSED_MS 30000    /* what waits for free capacity lets others pass so long */
/* ... and goes back if only parts of things are free then: another worker may have a whole one */
#define SCATTERED_MS 60000

/*
 * Of those for which there may be room the highest priority; among these the class of the lowest claim; of that class
 * the oldest task. Other classes had their turn when they were assigned: older tasks that come later must not pass them
 * again and again. None before *from is ready; it is moved on.
 */
static struct claim *
next_start(const struct worker *worker, int *from)
{
	int left = worker->claims.in_state[CLAIM_READY];
	struct claim *best = NULL;

	assert(left > 0);
	for (int i = *from; left && i < worker->claims.count; i++) {
		struct claim *claim = worker->claims.list[i];

		if (claim->state != CLAIM_READY)
			continue;
		if (left-- == worker->claims.in_state[CLAIM_READY])
			*from = i;
		if (claim->class->passed == worker->starting.round ||
		    (worker->draining && !claim_is_exempt(worker, &claim->node)))
			continue;
		if (!best || claim->node.task.priority > best->node.task.priority ||
		    (claim->node.task.priority == best->node.task.priority && claim->class == best->class &&
			task_order(claim->node.seg, &claim->node.task, best->node.seg, &best->node.task) < 0))
			best = claim;
	}
	return best;
}

/*
 * A claim of a higher priority is being read: it gets the slot, which might be taken for hours. While such claims come
 * without a gap, others start beside them after a while.
 */
static bool
must_yield(struct worker *worker, const struct claim *claim)
{
	int reading = PRIORITY_MIN, ready = PRIORITY_MAX;

	assert(claim->state == CLAIM_READY);
	if (!worker->claims.in_state[CLAIM_SEEN])
		return false;
	for (int i = 0; i < worker->claims.count; i++) {
		int priority = worker->claims.list[i]->node.task.priority;

		if (worker->claims.list[i]->state == CLAIM_SEEN && priority > reading)
			reading = priority;
		else if (worker->claims.list[i]->state == CLAIM_READY && priority < ready)
			ready = priority;
	}
	if (reading <= ready)
		worker->starting.urgent_until_ms = 0;
	else if (!worker->starting.urgent_until_ms)
		worker->starting.urgent_until_ms = worker->now_ms + URGENT_READ_MS;
	return reading > claim->node.task.priority && !step_due(worker, worker->starting.urgent_until_ms);
}

/* A task that starts nothing takes no room: as many as wait start at once, while any slot is free. */
static const struct need *
need_of(const struct claim *claim)
{
	static const struct need none;

	return payload_of(claim)->noop ? &none : &claim->class->need;
}

/* Whether it may run only under the lease. */
static bool
is_exclusive(const struct claim *claim)
{
	return claim->class->mode != MODE_OVERLAP || claim->class->missing;
}

static void
start_claim(struct worker *worker, struct claim *claim)
{
	struct effect *effect = plan_effect(worker->plan, FX_START);

	/* A claim starts at most once, and only while the worker is registered and takes tasks. */
	assert(claim->state == CLAIM_READY && !claim->in_runner && !claim->adopted);
	assert(worker->reg.state == REG_DONE && worker->listing.done);
	assert(!worker->draining || claim_is_exempt(worker, &claim->node));
	assert(claim->payload == READ_HAVE && !claim->gone && !payload_of(claim)->invalid);
	effect->start.claim = claim->node;
	effect->start.exclusive = is_exclusive(claim);
	effect->start.task = payload_text(worker, claim, &effect->start.task_len);
	effect->start.grant = claim->grant;
	claim->in_runner = true;
	claim->started_ms = worker->report.started_ms = worker->now_ms;
	claim_move(worker, claim, CLAIM_RUNNING);
	health_starting(worker, claim->node.n);
	worker->total.started++;
	histogram_add(&worker->wait, worker->now_ms - claim->seen_ms);
	PLAN_DEBUG(worker->plan, "task %s: started, run %u", claim_id(worker, claim), claim->node.run);
}

/* Until then it may begin, by the servers' clock; 0 = whenever. */
static int64_t
start_by_of(const struct claim *claim)
{
	return claim->node.run > 1 ? 0 : payload_of(claim)->start_by_ms;
}

void
start_mind(struct worker *worker, const struct claim *claim)
{
	assert(claim->state == CLAIM_READY);
	if (start_by_of(claim))
		worker->starting.late_ms = worker->now_ms;
}

static bool
needs_mark(const struct claim *claim)
{
	const struct class_known *class = claim->class;

	return !claim->marked &&
	    (history_of(claim->past)->suspect || class->missing || class_wants_mark(class->mode, class->on_lost));
}

/* Start: multi[ check live-<r>, set claim "started" ]. */
static void
start_mark(struct worker *worker, struct claim *claim)
{
	struct record record = { .kind = REC_STARTED };

	assert(claim->state == CLAIM_READY && !claim->marked && !claim->in_runner);
	/* The mark is the data of the znode, so the claim needs a znode of its own. */
	assert(claim->node.together <= 1);
	assert(worker->connected);
	add_set(worker->plan, step_txn(worker, "start", TAG_MARK, claim->node.n), claim->node, 0, &record);
	claim_move(worker, claim, CLAIM_MARKING);
}

void
start_marked(struct worker *worker, const struct zk_reply *reply)
{
	struct claim *claim = claim_find(worker, reply->arg);

	if (!claim || claim->state != CLAIM_MARKING)
		return;
	if (reply->rc == RC_OK || reply_refused(reply, OP_SET, NODE_CLAIM, RC_BADVERSION)) {
		/* A mark that is there already is our own, of a multi whose reply was lost, or of an earlier
		 * coordinator: then the runner would have told of the attempt if it had begun. */
		claim->marked = true;
		claim_move(worker, claim, CLAIM_READY);
		start_mind(worker, claim);
		if (reply->rc == RC_OK)
			renew_proved(worker, reply->sent_ms);
		order_execute(worker, claim);
	} else if (reply_refused(reply, OP_SET, NODE_CLAIM, RC_NONODE)) {
		claim_revoked(worker, claim);
	} else {
		claim_move(worker, claim, CLAIM_READY); /* sent again; BADVERSION then tells that it had been applied */
		if (step_unanswered(reply))
			return;
		worker->reg.lost |= reply->rc == RC_NONODE;
		if (reply->rc == RC_NONODE)
			return;
		plan_note(worker->plan, NOTE_WARNING, "task %s: cannot be marked as started: %s; trying again",
		    claim_id(worker, claim), rc_word(reply->rc));
		worker->starting.mark_at_ms = worker->now_ms + step_pause(worker);
	}
}

/* ---- too late ---- */

/* Whether the task's start-by time may have passed. It expires only when that is certain. */
static bool
may_be_late(const struct worker *worker, const struct claim *claim)
{
	const int64_t by_ms = start_by_of(claim), servers_ms = report_servers_ms(worker);

	return by_ms && (!servers_ms || servers_ms >= by_ms);
}

/* Ends the tasks whose start-by time has passed. If they were returned, they might be assigned again. */
static void
start_expire(struct worker *worker)
{
	const int64_t servers_ms = report_servers_ms(worker);

	if (!worker->starting.late_ms || !servers_ms || !step_due(worker, worker->starting.late_ms))
		return;
	worker->starting.late_ms = 0;
	for (int i = 0; i < worker->claims.count; i++) {
		struct claim *claim = worker->claims.list[i];
		const int64_t by_ms = claim->state == CLAIM_READY ? start_by_of(claim) : 0;
		const int64_t late_ms = worker->now_ms + by_ms - servers_ms + worker->report.servers_error_ms;
		struct outcome outcome = {
			.state = STATE_EXPIRED, .reason_code = END_START_DEADLINE, .log_complete = true
		};

		if (!by_ms)
			continue;
		if (late_ms > worker->now_ms) {
			if (!worker->starting.late_ms || late_ms < worker->starting.late_ms)
				worker->starting.late_ms = late_ms;
			continue;
		}
		outcome.reason = start_rule_expired(&worker->plan->arena, by_ms);
		claim_keep_outcome(claim, &outcome);
		claim_leave(worker, claim, LEAVE_DONE);
	}
	if (worker->starting.late_ms)
		plan_wake(worker->plan, worker->starting.late_ms);
}

/*
 * What does not fit beside what runs lets others pass, so that no slot is idle for it. But a task that needs much would
 * wait for ever where small ones come and go: once it has waited for PASSED_MS, what it needs counts as taken, and so
 * comes free in time. The leader does not know which parts of single things are free here: what waits for these goes
 * back.
 */
void
start_drive(struct worker *worker)
{
	struct need taken = worker->capacity.taken;
	struct claim *claim;
	int from = 0;

	assert(worker->reg.state == REG_DONE);
	start_expire(worker);
	if (!worker->claims.in_state[CLAIM_SEEN])
		worker->starting.urgent_until_ms = 0;
	if (claim_all_drained(worker) || worker->health.disk_full || !worker->listing.done || !worker->drain.known)
		return;
	worker->starting.round++;
	while (worker->claims.in_state[CLAIM_READY] && taken.slots < (int64_t)worker->self.slots * UNIT &&
	    health_may_start(worker) && (claim = next_start(worker, &from))) {
		const struct need *need = need_of(claim);

		if (may_be_late(worker, claim)) {
			claim->class->passed = worker->starting.round;
			continue;
		} else if (!capacity_fits(worker, need, &taken)) {
			claim->class->passed = worker->starting.round;
			if (worker->now_ms < claim->seen_ms + PASSED_MS)
				continue;
			if (worker->now_ms >= claim->seen_ms + SCATTERED_MS && capacity_scattered(worker, need)) {
				claim_leave(worker, claim, LEAVE_RETURN);
				continue;
			}
		} else if (!failure_streak_may_start(worker, claim)) {
			claim->class->passed = worker->starting.round;
			continue;
		} else if (must_yield(worker, claim) || !renew_holds(worker, is_exclusive(claim))) {
			return; /* renew_drive() asks for a proof; its reply comes back here */
		} else if (needs_mark(claim)) {
			if (!worker->connected || !step_due(worker, worker->starting.mark_at_ms) ||
			    range_split(worker, claim))
				return;
			capacity_take(worker, claim, need);
			start_mark(worker, claim);
		} else {
			capacity_take(worker, claim, need);
			start_claim(worker, claim);
		}
		taken.slots += need->slots;
		need_take(need, &taken.resources);
	}
}
