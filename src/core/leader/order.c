/* SPDX-License-Identifier: Apache-2.0 */
/*
 * order.c: sends a worker an order about one of its claims, by creating a znode next to the claim. An order is only a
 * request: the worker alone knows which tasks it has started, so the worker ends or returns the claim.
 */
#include <assert.h>

#include "core/leader/request_apply.h"
#include "core/leader/txn.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/task.h"
#include "core/tree/worker.h"

static const char *const verb_words[VERBS] = { [VERB_KILL] = "kill it",
	[VERB_REQUEUE] = "stop and return it",
	[VERB_RELEASE] = "return it if it has not started" };

static void
handle_refused(struct dispatcher *d, struct claim *claim, enum verb verb, const struct zk_reply *reply)
{
	struct worker *worker = claim->worker;
	bool gone = reply_refused(reply, OP_CHECK, NODE_CLAIM, RC_NONODE);
	/* the claim shared a znode, and the worker may have moved it to another one */
	bool moved = gone && claim->range_size > 1;

	claim_set_order(claim, verb, false);
	if (moved)
		worker_resolve_unknown(d->tree, worker);
	if (claim->task->requests && (moved || multi_outcome(reply) == MULTI_UNKNOWN || reply->rc == RC_NOTSENT))
		task_check_requests(d->tree, claim->task);
	else if (gone)
		read_want(d->tree, worker->report);
	else
		plan_note(d->plan, NOTE_WARNING, "task %s: cannot order worker %s to %s: %s",
		    task_id_text(d->tree, claim->task), worker->name, verb_words[verb], rc_word(reply->rc));
}

static void
on_order_reply(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct worker *worker = txn->owner;
	enum verb verb = (enum verb)(uintptr_t)txn->items[0];
	struct claim *claim = claim_numbered(worker, (uint64_t)(uintptr_t)txn->items[1]);

	assert(txn->item_count == 2);
	if (claim && reply->rc == RC_OK)
		plan_note(d->plan, NOTE_INFO, "task %s: ordered worker %s to %s", task_id_text(d->tree, claim->task),
		    worker->name, verb_words[verb]);
	else if (claim && !reply_refused(reply, OP_CREATE, NODE_ORDER, RC_NODEEXISTS))
		handle_refused(d, claim, verb, reply);
	if (multi_outcome(reply) == MULTI_UNKNOWN)
		worker_resolve_unknown(d->tree, worker);
	worker_release(d->tree, worker);
}

void
order_claim(struct dispatcher *d, struct claim *claim, enum verb verb, const char *why)
{
	order_claim_for(d, claim, verb, d->by, why);
}

void
order_claim_for(struct dispatcher *d, struct claim *claim, enum verb verb, const char *by, const char *why)
{
	assert(verb == VERB_KILL || verb == VERB_RELEASE || verb == VERB_REQUEUE);
	assert(claim->phase == CLAIM_HELD);
	assert(!(claim->orders & 1 << VERB_KILL));

	struct worker *worker = claim->worker;
	struct arena *arena = &d->plan->arena;
	struct record record = { .kind = REC_REMARK,
		.remark = {
		    .by = arena_string(arena, by), .reason = arena_string(arena, why), .at_wall_ms = d->wall_ms } };
	struct txn *txn = txn_new(d, "order", on_order_reply, worker);

	/* Store the claim's number instead of a pointer, because the claim may be freed before the reply arrives. */
	txn_item(txn, (void *)(uintptr_t)verb);
	txn_item(txn, (void *)(uintptr_t)claim->n);
	txn_check(txn, claim_node(claim), ANY_VERSION);
	txn_create(txn, claim_order_node(claim, verb), &record);
	claim_set_order(claim, verb, true);
	worker->refs++;
}

/* ---- signals and time limits: the order carries the value, and the claim stays ---- */

static struct txn *
begin_orders(struct dispatcher *d, txn_done *done)
{
	return txn_new(d, "order", done, NULL);
}

static void
add_order(struct dispatcher *d, struct txn *txn, const struct request_item *item)
{
	struct claim *claim = item->task->aux.claim;
	struct record record = { .kind = REC_REQUEST, .request = REQUEST_NOTHING };
	const enum verb verb = item->request->wanted.signal ? VERB_SIGNAL : VERB_LIMIT;

	if (verb == VERB_LIMIT)
		record.request.time_limit_ms = item->request->wanted.time_limit_ms;
	record.request.signal = item->request->wanted.signal;
	record.request.by = arena_string(&d->plan->arena, item->request->wanted.by);
	record.request.at_wall_ms = d->wall_ms;
	txn_check(txn, claim_node(claim), ANY_VERSION);
	txn_create(txn, claim_order_node(claim, verb), &record);
	claim_set_order(claim, verb, true);
}

static void
on_ordered(struct dispatcher *d, struct request_item *item)
{
	item->ordered = true;
	task_check_requests(d->tree, item->task);
}

/*
 * Handles an order that could not be created. Usually the worker has not yet deleted the previous order of this kind,
 * so the order is tried again later.
 */
static bool
on_order_refused(struct dispatcher *d, struct request_item *item, const struct zk_reply *reply)
{
	(void)d, (void)item, (void)reply;
	return false;
}

const struct request_action order_work = { begin_orders, add_order, on_ordered, on_order_refused };
