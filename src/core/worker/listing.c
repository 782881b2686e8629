/* SPDX-License-Identifier: Apache-2.0 */
/*
 * listing.c: lists the children of the worker's assignment znode whenever they change, and compares them with the known
 * claims. New claims are added, revoked ones are stopped, and orders are executed.
 */
#include "core/worker/state.h"

#include <assert.h>
#include <string.h>

void
listing_reset(struct worker *worker)
{
	for (int i = worker->claims.count - 1; i >= 0; i--) {
		struct claim *claim = worker->claims.list[i];

		if (claim->state == CLAIM_SEEN || claim->state == CLAIM_READY || claim->state == CLAIM_MARKING)
			claim_remove(worker, claim);
	}
	assert(worker->claims.in_state[CLAIM_READY] == 0 && worker->claims.in_state[CLAIM_MARKING] == 0);
	worker->orders.count = 0;
	worker->listing.done = false;
	worker->listing.lease = (struct lease){ 0 };
}

void
listing_drive(struct worker *worker)
{
	assert(worker->connected && worker->reg.state == REG_DONE);
	if (!worker->listing.wanted || worker->listing.busy || !step_due(worker, worker->listing.at_ms))
		return;
	worker->listing.wanted = false;
	worker->listing.busy = true;
	worker->listing.pending_lease = worker->lease;
	/* The watch fires when the leader adds or removes a claim or an order; see on_watch() in worker.c. */
	const bool watch = true;
	plan_list(worker->plan, TAG_LIST, 0, node_assignment(worker->name, worker->inc), watch);
}

/* Handles a claim that is missing from the listing, which means that it was revoked. */
static void
handle_missing_claim(struct worker *worker, struct claim *claim)
{
	switch (claim->state) {
	case CLAIM_RUNNING:
		plan_note(worker->plan, NOTE_WARNING, "task %s: its claim was %s, stopping it", claim_id(worker, claim),
		    claim->forgotten ? "lost in the restore" : "revoked");
		/*
		 * Report the claim as returned only after its processes are gone, because the leader may then assign
		 * the task again.
		 */
		claim_kill(worker, claim, END_REVOKED, STATE_LOST, 0);
		claim_move(worker, claim, CLAIM_DOOMED);
		break;
	case CLAIM_OVER:
	case CLAIM_QUARANTINED:
		plan_note(worker->plan, NOTE_WARNING, "task %s: its claim was revoked; this attempt does not count",
		    claim_id(worker, claim));
		/* fall through */
	case CLAIM_SEEN:
	case CLAIM_READY:
		claim_revoked(worker, claim);
		break;
	default:
		break; /* MARKING and LEAVING find out from their own reply; DOOMED is already handled */
	}
}

static bool
same_claim(const struct node *a, const struct node *b)
{
	return a->seg == b->seg && a->run == b->run && a->fence.leader == b->fence.leader &&
	    a->fence.counter == b->fence.counter && strcmp(a->queue, b->queue) == 0 &&
	    strcmp(a->task.token, b->task.token) == 0;
}

/*
 * Accounts for the claim numbers below highest, the largest listed one, that the worker has never seen. Claims are
 * created in ascending order, so such a claim has either ended or was never created because its assignment failed. The
 * leader may not know which, so the number is reported as returned, like any vanished claim. Numbers of earlier leaders
 * are reported as resolved but not as returned, because the leader that created highest has already listed which of
 * their claims exist.
 */
static void
resolve_gaps(struct worker *worker, uint64_t highest)
{
	uint64_t base = highest ? (highest - 1) / CLAIMS_PER_LEADER * CLAIMS_PER_LEADER : 0;
	uint64_t from = worker->resolved.low + 1, gap_from, gap_to;

	for (int place = claim_place(worker, from); from <= highest; place++) {
		uint64_t next = highest + 1;

		if (place < worker->claims.count && worker->claims.list[place]->node.n <= highest)
			next = worker->claims.list[place]->node.n;
		while (resolved_gap(&worker->resolved, from, next - 1, &gap_from, &gap_to)) {
			if (gap_from > base) {
				claim_vanished(worker, gap_from, gap_to);
			} else {
				if (gap_to > base)
					gap_to = base;
				resolved_add(&worker->resolved, gap_from, gap_to);
			}
			from = gap_to + 1;
		}
		from = next + 1;
	}
}

/*
 * Returns whether all claims in the znode have already been reported as finished or returned. Such a znode should not
 * exist, so a server must have returned a wrong answer.
 */
static bool
is_finished(const struct worker *worker, const struct node *znode)
{
	for (int place = 0; place < claim_count(znode); place++)
		if (!resolved_has(&worker->resolved, znode->n + (uint64_t)place) ||
		    claim_find(worker, znode->n + (uint64_t)place))
			return false;
	return true;
}

/*
 * Adds or confirms the claims of a listed znode. If it holds several, those that are already finished or returned are
 * skipped.
 */
static void
process_znode(struct worker *worker, const struct node *znode)
{
	struct claim *left = is_finished(worker, znode) ? claim_add(worker, znode, CLAIM_SEEN) : NULL;

	assert(znode->kind == NODE_CLAIM);
	if (left) {
		left->listed_in = worker->listing.sequence;
		claim_set_finish_action(worker, left, LEAVE_TASKLESS);
		return;
	}
	for (int place = 0; place < claim_count(znode); place++) {
		const uint64_t n = znode->n + (uint64_t)place;
		struct claim *claim = claim_find(worker, n);

		if (!claim && resolved_has(&worker->resolved, n))
			continue;
		const struct node node = claim_at(znode, place);
		if (!claim)
			claim = claim_add(worker, &node, CLAIM_SEEN);
		if (!claim || !same_claim(&claim->node, &node))
			continue;
		claim->listed_in = worker->listing.sequence;
		claim->forgotten = false;
		claim->node.range_size = node.range_size;
		claim->node.range_index = node.range_index;
	}
}

static void
process_order(struct worker *worker, const struct node *order)
{
	struct claim *claim = claim_find(worker, order->n);

	assert(order->kind == NODE_ORDER);
	if (claim && claim->listed_in == worker->listing.sequence)
		claim->orders |= 1u << order->verb;
	else
		order_add(&worker->orders, order->n, order->verb);
}

/*
 * Returns whether the listing succeeded and shows that the registration is still valid. Otherwise schedules a retry or
 * a new registration.
 */
static bool
validate_listing(struct worker *worker, const struct zk_reply *reply)
{
	const bool registered = worker->reg.state == REG_DONE;

	if (!registered || reply->rc != RC_OK) {
		worker->listing.wanted = true;
		if (registered && reply->rc == RC_NONODE)
			worker->reg.lost = true;
		else if (registered && reply->rc == RC_NOAUTH)
			worker->reg.refused = true;
		else if (!step_unanswered(reply))
			worker->listing.at_ms = worker->now_ms + step_pause(worker);
		return false;
	}
	for (int i = 0; i < reply->child_count; i++)
		if (reply->children[i].kind == NODE_LIVE && reply->children[i].r == worker->r)
			return true;
	plan_note(worker->plan, NOTE_WARNING, "worker %s: its registration was removed; registering again",
	    worker->name);
	worker->reg.lost = true;
	return false;
}

/*
 * Returns the restored claims that have no attempt here, because their tasks may have started elsewhere since the copy
 * was made. A claim that may have run here counts as an attempt that has lost its lease.
 */
static void
finish_reload(struct worker *worker, uint64_t highest)
{
	const struct outcome lost = { .state = STATE_LOST,
		.reason_code = END_LEASE_EXPIRED,
		.reason = "its end was lost in a restore of ZooKeeper",
		.times_unknown = true,
		.started_wall_ms = worker->wall_ms,
		.ended_wall_ms = worker->wall_ms };

	for (int i = 0; i < worker->claims.count; i++) {
		struct claim *claim = worker->claims.list[i];

		if (claim->state != CLAIM_SEEN)
			continue;
		if (resolved_has(&worker->reload.resolved, claim->node.n)) {
			claim->adopted = true;
			claim_keep_outcome(claim, &lost);
		}
		claim_set_finish_action(worker, claim, LEAVE_RETURN);
	}
	resolved_free(&worker->reload.resolved);
	worker->claims.highest_n = highest;
	worker->reload.busy = false;
}

void
listing_reply(struct worker *worker, const struct zk_reply *reply)
{
	uint64_t highest = 0;

	assert(worker->listing.busy);
	worker->listing.busy = false;
	worker->listing.at_ms = worker->now_ms + list_pause_ms(reply->child_count);
	if (!validate_listing(worker, reply))
		return;
	worker->listing.sequence++;
	worker->listing.lease = worker->listing.pending_lease;
	worker->orders.count = 0;
	for (int i = 0; i < reply->child_count; i++) {
		const struct node *node = &reply->children[i];

		if (node->kind != NODE_CLAIM)
			continue;
		const uint64_t last = node->n + (uint64_t)claim_count(node) - 1;
		if (last > highest)
			highest = last;
		process_znode(worker, node);
	}
	for (int i = 0; i < reply->child_count; i++)
		if (reply->children[i].kind == NODE_ORDER)
			process_order(worker, &reply->children[i]);
	for (int i = worker->claims.count - 1; i >= 0; i--)
		if (worker->claims.list[i]->listed_in != worker->listing.sequence)
			handle_missing_claim(worker, worker->claims.list[i]);
	if (worker->reload.busy)
		finish_reload(worker, highest);
	resolve_gaps(worker, highest);
	for (int i = worker->claims.count - 1; i >= 0; i--)
		if (worker->claims.list[i]->orders)
			order_execute(worker, worker->claims.list[i]);
	worker->listing.done = true;
	worker->finish.relist = false;
	if (worker->listing.withholds_lease) {
		worker->listing.withholds_lease = false;
		if (worker->renewal.sent_ms)
			renew_confirmed(worker, worker->renewal.sent_ms);
	}
}
