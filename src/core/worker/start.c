/* SPDX-License-Identifier: Apache-2.0 */
/*
 * start.c: decides which claim starts next, and when. A task that must not simply run again after a worker loss is
 * marked as started in ZooKeeper first.
 */
#include <assert.h>
#include <string.h>

#include "core/worker/state.h"

#include "core/model/start_rule.h"

#define URGENT_READ_MS 100 /* how long a free slot waits for a higher-priority claim that is being read */
#define OVERTAKE_MS 30000  /* how long other claims may overtake one that is waiting for capacity */
/*
 * After this long, a claim is returned if enough of a resource is free, but only spread over partly used units (such as
 * GPUs). Another worker may have a whole unit.
 */
#define FRAGMENTED_MS 60000

/* Returns whether the claim starts without a slot. fetch.c has rejected the tasks that only imitate a notification. */
static bool
is_notification(const struct claim *claim)
{
	return claim->class->notification && !retry_record_get(claim->retry_record)->suspect;
}

/*
 * Returns whether a claim has an older task of the same class and requested priority. A priority above the queue's
 * limit does not count here: a stream of such tasks could keep the head of the line, and other queues would wait.
 */
static bool
is_older_alike(const struct claim *claim, const struct claim *other)
{
	return claim->class == other->class && claim->node.task.priority == other->node.task.priority &&
	    task_order(claim->node.seg, &claim->node.task, other->node.seg, &other->node.task) < 0;
}

/*
 * Returns the next READY claim to try, or NULL. Classes and claims that were skipped in this round are ignored. The
 * highest priority wins, then the class with the lowest claim number, then the oldest task of that class. Age does not
 * count between classes: the leader has already ordered them, and older tasks that arrive later must not keep
 * overtaking. *from is the index at which the search begins, and is advanced to the first READY claim.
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
		if (claim->class->passed == worker->starting.round || claim->passed == worker->starting.round ||
		    (worker->draining && !claim_is_exempt(worker, &claim->node)) || is_notification(claim))
			continue;
		if (!best || claim->priority > best->priority ||
		    (claim->priority == best->priority && is_older_alike(claim, best)))
			best = claim;
	}
	return best;
}

/*
 * Returns whether the claim must wait because a claim with a higher priority is still being read. That claim should get
 * the slot, which might otherwise be taken for hours. The wait ends after URGENT_READ_MS, so that a steady stream of
 * such claims does not leave slots idle.
 */
static bool
must_yield(struct worker *worker, const struct claim *claim)
{
	int reading = PRIORITY_MIN, ready = PRIORITY_MAX;

	assert(claim->state == CLAIM_READY);
	if (!worker->claims.in_state[CLAIM_SEEN])
		return false;
	/* Skip the scan if possible, because it runs for every start and there can be thousands of claims. */
	for (int i = 0; worker->claims.mixed_priorities && i < worker->claims.count; i++) {
		int priority = worker->claims.list[i]->priority;

		if (worker->claims.list[i]->state == CLAIM_SEEN && priority > reading)
			reading = priority;
		else if (worker->claims.list[i]->state == CLAIM_READY && priority < ready)
			ready = priority;
	}
	if (reading <= ready)
		worker->starting.urgent_until_ms = 0;
	else if (!worker->starting.urgent_until_ms)
		worker->starting.urgent_until_ms = worker->now_ms + URGENT_READ_MS;
	return reading > claim->priority && !step_due(worker, worker->starting.urgent_until_ms);
}

/* Returns the capacity that the claim takes. A no-op takes none, so all waiting no-ops start while any slot is free. */
static const struct need *
need_of(const struct claim *claim)
{
	static const struct need none;

	return payload_of(claim)->noop ? &none : &claim->class->need;
}

/* Returns whether the task may run only under a valid lease. */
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
	assert(claim->payload == READ_COMPLETE && !claim->gone && !payload_of(claim)->invalid);
	effect->start.claim = claim->node;
	effect->start.exclusive = is_exclusive(claim);
	effect->start.task = payload_text(worker, claim, &effect->start.task_len);
	effect->start.grant = claim->grant;
	claim->in_runner = true;
	claim->started_ms = worker->report.started_ms = worker->now_ms;
	claim_move(worker, claim, CLAIM_RUNNING);
	health_starting(worker, claim->node.n);
	histogram_add(&worker->wait, worker->now_ms - claim->seen_ms);
	PLAN_DEBUG(worker->plan, "task %s: started, attempt %u", claim_id(worker, claim), claim->node.run);
}

/* Returns the task's start-by deadline on the servers' clock, or 0 if it has none. Only the first attempt has one. */
static int64_t
start_deadline(const struct claim *claim)
{
	return claim->node.run > 1 ? 0 : payload_of(claim)->start_by_ms;
}

static bool
needs_mark(const struct claim *claim)
{
	const struct cached_class *class = claim->class;

	return !claim->marked &&
	    (retry_record_get(claim->retry_record)->suspect || class->missing ||
		class_needs_start_mark(class->mode, class->on_lost));
}

/* Marks the claim as started, with the transaction "start": multi[ check live-<r>, set claim "started" ]. */
static void
send_mark(struct worker *worker, struct claim *claim)
{
	struct record record = { .kind = REC_STARTED };

	assert(claim->state == CLAIM_READY && !claim->marked && !claim->in_runner);
	/* The start is recorded in the data of the znode, so the claim needs a znode of its own. */
	assert(claim->node.range_size <= 1);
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
		/*
		 * BADVERSION means that the claim is already marked as started, by our own transaction whose reply was
		 * lost or by an earlier coordinator process. The attempt has not started in either case, or the runner
		 * would have reported it.
		 */
		claim->marked = true;
		claim_move(worker, claim, CLAIM_READY);
		if (reply->rc == RC_OK)
			renew_confirmed(worker, reply->sent_ms);
		order_execute(worker, claim);
	} else if (reply_refused(reply, OP_SET, NODE_CLAIM, RC_NONODE)) {
		claim_revoked(worker, claim);
	} else {
		claim_move(worker, claim, CLAIM_READY); /* retry; BADVERSION then shows that this request was applied */
		if (step_unanswered(reply))
			return;
		worker->reg.lost |= reply->rc == RC_NONODE;
		if (reply->rc == RC_NONODE)
			return;
		plan_note(worker->plan, NOTE_WARNING, "task %s: cannot be marked as started: %s; retrying",
		    claim_id(worker, claim), rc_word(reply->rc));
		worker->starting.mark_at_ms = worker->now_ms + step_pause(worker);
	}
}

/* ---- start-by deadlines ---- */

/*
 * Returns whether the task's start-by time may have passed. Such a task is not started, but it expires only when that
 * is certain.
 */
static bool
may_be_late(const struct worker *worker, const struct claim *claim)
{
	const int64_t by_ms = start_deadline(claim), servers_ms = report_servers_ms(worker);

	return by_ms && (!servers_ms || servers_ms >= by_ms);
}

/*
 * Ends the unstarted tasks whose start deadline has passed, as expired. They are not returned to the leader, which
 * might assign them again.
 */
static void
expire_late_claims(struct worker *worker)
{
	const int64_t servers_ms = report_servers_ms(worker);

	if (!worker->starting.late_ms || !servers_ms || !step_due(worker, worker->starting.late_ms))
		return;
	worker->starting.late_ms = 0;
	for (int i = 0; i < worker->claims.count; i++) {
		struct claim *claim = worker->claims.list[i];
		const int64_t by_ms = claim->state == CLAIM_READY ? start_deadline(claim) : 0;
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
		claim_set_finish_action(worker, claim, LEAVE_DONE);
	}
	if (worker->starting.late_ms)
		plan_wake(worker->plan, worker->starting.late_ms);
}

/* ---- starting ---- */

/* Returns the number of the queue's attempts that run without a slot. */
static int
count_notifications(const struct worker *worker, const char *queue)
{
	int count = 0;

	for (int i = 0; i < worker->claims.count; i++) {
		const struct claim *claim = worker->claims.list[i];

		count += claim->grant && !claim->grant->need.slots && !payload_of(claim)->noop &&
		    strcmp(claim->node.queue, queue) == 0;
	}
	return count;
}

static void
start_notifications(struct worker *worker)
{
	static const struct need none;
	bool waiting = false;

	for (int i = 0; i < worker->claims.count; i++) {
		struct claim *claim = worker->claims.list[i];

		if (claim->state != CLAIM_READY || !is_notification(claim))
			continue;
		if (count_notifications(worker, claim->node.queue) < NOTIFICATIONS_PER_WORKER &&
		    health_may_start(worker) && renew_holds(worker, is_exclusive(claim))) {
			capacity_take(worker, claim, &none);
			start_claim(worker, claim);
		} else {
			waiting = true;
		}
	}
	worker->starting.notifications = waiting;
}

/*
 * A claim that does not fit lets smaller ones overtake it, so that no slot stays idle. To keep a large task from
 * starving, its needs are reserved once it has waited for OVERTAKE_MS, so that capacity accumulates for it. A claim
 * that is blocked only by fragmented units is eventually returned, because the leader cannot see that fragmentation.
 */
void
start_drive(struct worker *worker)
{
	struct need taken = worker->capacity.taken;
	struct claim *claim;
	int from = 0;

	assert(worker->reg.state == REG_DONE);
	expire_late_claims(worker);
	if (!worker->claims.in_state[CLAIM_SEEN])
		worker->starting.urgent_until_ms = 0;
	if (claim_all_drained(worker) || worker->health.disk_full || !worker->listing.done || !worker->drain.known)
		return;
	if (worker->starting.notifications && !worker->draining)
		start_notifications(worker);
	worker->starting.round++;
	while (worker->claims.in_state[CLAIM_READY] && taken.slots < (int64_t)worker->self.slots * UNIT &&
	    !capacity_is_full(worker) && health_may_start(worker) && (claim = next_start(worker, &from))) {
		const struct need *need = need_of(claim);

		if (may_be_late(worker, claim)) {
			claim->class->passed = worker->starting.round;
			continue;
		} else if (!capacity_fits(worker, need, &taken)) {
			claim->class->passed = worker->starting.round;
			if (worker->now_ms < claim->seen_ms + OVERTAKE_MS)
				continue;
			if (worker->now_ms >= claim->seen_ms + FRAGMENTED_MS && capacity_is_fragmented(worker, need)) {
				claim_set_finish_action(worker, claim, LEAVE_RETURN);
				continue;
			}
		} else if (!failure_streak_may_start(worker, claim)) {
			continue;
		} else if (must_yield(worker, claim) || !renew_holds(worker, is_exclusive(claim))) {
			return; /* the reply to the pending read or lease renewal triggers another attempt */
		} else if (needs_mark(claim)) {
			if (!worker->connected || !step_due(worker, worker->starting.mark_at_ms) ||
			    range_split(worker, claim))
				return;
			capacity_take(worker, claim, need);
			send_mark(worker, claim);
		} else {
			capacity_take(worker, claim, need);
			start_claim(worker, claim);
		}
		taken.slots += need->slots;
		need_take(need, &taken.resources);
	}
}
