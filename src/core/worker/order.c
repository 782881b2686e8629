/* SPDX-License-Identifier: Apache-2.0 */
/*
 * order.c: executes the leader's orders to kill, return or signal a claim, or to change its time limit. An order is a
 * znode next to the claim. The worker deletes it after executing it: together with the claim or, if the claim remains
 * or is already gone, with the next report.
 */
#include <assert.h>

#include "core/util/alloc.h"
#include "core/worker/state.h"

void
order_add(struct orders *orders, uint64_t n, enum verb verb)
{
	assert(orders->count <= ORDERS_MAX && verb < VERBS);
	if (orders->count == ORDERS_MAX)
		return;
	orders->list[orders->count].n = n;
	orders->list[orders->count++].verb = verb;
}

void
order_delete(struct worker *worker, struct zk_request *multi, const char *inc, const struct orders *orders)
{
	for (int i = 0; i < orders->count; i++)
		add_delete(worker->plan, multi, node_order(worker->name, inc, orders->list[i].n, orders->list[i].verb),
		    ANY_VERSION);
}

/* Queues the znode of an order for deletion, because it has been executed or has come too late. */
static void
mark_done(struct worker *worker, struct claim *claim, enum verb verb)
{
	if (!(claim->orders & 1u << verb))
		return;
	order_add(&worker->orders, claim->node.n, verb);
	claim->orders &= ~(1u << verb);
}

static void
execute_unstarted(struct worker *worker, struct claim *claim)
{
	struct outcome outcome = { .state = STATE_CANCELLED, .reason_code = END_CANCELLED, .log_complete = true };

	assert(!claim->in_runner && !claim->grant);
	mark_done(worker, claim, VERB_SIGNAL); /* there is no process to receive it */
	if (claim->orders & 1u << VERB_KILL) {
		/* Wait until the task has been read, because the result needs its name. */
		if (claim->state == CLAIM_READY) {
			claim_keep_outcome(claim, &outcome);
			claim_set_finish_action(worker, claim, LEAVE_DONE);
		}
	} else if (claim->orders) {
		claim_set_finish_action(worker, claim, LEAVE_RETURN);
	}
}

static void
execute_running(struct worker *worker, struct claim *claim)
{
	bool cancel = claim->orders & 1u << VERB_KILL;

	assert(claim->in_runner);
	mark_done(worker, claim, VERB_RELEASE); /* this order returns only unstarted claims, so it has come too late */
	/*
	 * Do not stop an attempt twice. The exception is a cancel during a stop for requeuing, which must not wait
	 * while the task saves its work.
	 */
	if (claim->killed && !(cancel && claim->returning))
		return;
	if (cancel) {
		claim->returning = false;
		plan_note(worker->plan, NOTE_INFO, "task %s: cancelled, stopping it", claim_id(worker, claim));
		claim_kill(worker, claim, END_CANCELLED, STATE_CANCELLED, -1);
	} else if (claim->orders & 1u << VERB_REQUEUE) {
		plan_note(worker->plan, NOTE_INFO, "task %s: stopping it, to run it elsewhere",
		    claim_id(worker, claim));
		claim_requeue(worker, claim, END_REQUEUED);
	}
}

void
order_execute(struct worker *worker, struct claim *claim)
{
	worker->orders_unread |= claim->orders != 0;
	if (claim->state == CLAIM_SEEN || claim->state == CLAIM_READY)
		execute_unstarted(worker, claim);
	else if (claim->state == CLAIM_RUNNING)
		execute_running(worker, claim);
}

/* ---- order data ---- */

static void
read_order(struct worker *worker, struct claim *claim, enum verb verb)
{
	assert(verb == VERB_KILL || verb == VERB_SIGNAL || verb == VERB_LIMIT);
	if (!(claim->orders & ~claim->orders_reading & 1u << verb))
		return;
	claim->orders_reading |= 1u << verb;
	plan_get(worker->plan, TAG_ORDER, claim->node.n, node_order(worker->name, worker->inc, claim->node.n, verb),
	    verb == VERB_KILL ? REC_REMARK : REC_REQUEST, false);
}

void
order_drive(struct worker *worker)
{
	if (!worker->orders_unread)
		return;
	worker->orders_unread = false;
	for (int i = 0; i < worker->claims.count; i++) {
		struct claim *claim = worker->claims.list[i];

		if (!claim->cancel_read)
			read_order(worker, claim, VERB_KILL);
		read_order(worker, claim, VERB_SIGNAL);
		/* an unstarted claim is returned instead, and the leader changes the time limit */
		if (claim->state == CLAIM_RUNNING)
			read_order(worker, claim, VERB_LIMIT);
	}
}

/* Successive signal orders of a claim have the same name, so a new one is recognized by its czxid. */
static void
on_signal_read(struct worker *worker, struct claim *claim, const struct zk_reply *reply)
{
	if (reply->rc == RC_NONODE) { /* already gone; another delete could remove the next signal order unread */
		claim->orders &= ~(1u << VERB_SIGNAL);
		return;
	}
	mark_done(worker, claim, VERB_SIGNAL);
	if (reply->rc != RC_OK || reply->stat.czxid == claim->signal_czxid)
		return;
	claim->signal_czxid = reply->stat.czxid;
	const struct rec_request *wanted = &reply->record.request;
	if (reply->bad || !wanted->signal || claim->state != CLAIM_RUNNING)
		return;
	plan_note(worker->plan, NOTE_INFO, "task %s: sending signal %d for %s", claim_id(worker, claim), wanted->signal,
	    wanted->by ? wanted->by : "an unknown user");
	struct effect *effect = plan_effect(worker->plan, FX_WARN);
	effect->warn.n = claim->node.n;
	effect->warn.signal = wanted->signal;
}

/*
 * Applies an order that changes the time limit. Executing it twice changes nothing, because the limit counts from the
 * start of the attempt.
 */
static void
on_limit_read(struct worker *worker, struct claim *claim, const struct zk_reply *reply)
{
	if (reply->rc == RC_NONODE) {
		claim->orders &= ~(1u << VERB_LIMIT);
		return;
	}
	mark_done(worker, claim, VERB_LIMIT);
	if (reply->rc != RC_OK || reply->bad || reply->record.request.time_limit_ms < 0 ||
	    claim->state != CLAIM_RUNNING)
		return;
	plan_effect(worker->plan, FX_LIMIT)->limit =
	    (struct fx_limit){ claim->node.n, reply->record.request.time_limit_ms };
}

/* Stores who cancelled the task and why. A read error is ignored, because it must not delay the result. */
static void
on_kill_read(struct claim *claim, const struct zk_reply *reply)
{
	if (claim->cancel_read)
		return;
	claim->cancel_read = true;
	if (reply->rc != RC_OK || reply->bad)
		return;
	claim->cancelled_by = xstrdup(reply->record.remark.by);
	claim->cancel_reason = xstrdup(reply->record.remark.reason);
}

void
order_reply(struct worker *worker, const struct zk_reply *reply)
{
	struct claim *claim = claim_find(worker, reply->arg);

	if (!claim)
		return;
	claim->orders_reading &= ~(1u << reply->node.verb);
	if (step_unanswered(reply))
		worker->orders_unread = true;
	else if (reply->node.verb == VERB_SIGNAL)
		on_signal_read(worker, claim, reply);
	else if (reply->node.verb == VERB_LIMIT)
		on_limit_read(worker, claim, reply);
	else
		on_kill_read(claim, reply);
}

bool
order_awaits_remark(const struct claim *claim)
{
	return claim->orders & 1u << VERB_KILL && !claim->cancel_read && claim->outcome.state == STATE_CANCELLED;
}
