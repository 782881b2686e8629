/* SPDX-License-Identifier: Apache-2.0 */
/*
 * recall.c: orders workers to return claims that have not started. This happens when a worker has received more urgent
 * tasks, when it has fallen behind while another worker is idle or other tasks are waiting, and when a queue is paused.
 *
 * An order is only a request: the worker alone knows which tasks it has started, so the worker returns the claim.
 */
#include <assert.h>
#include <stdlib.h>
#include <utlist.h>

#include "core/leader/txn.h"
#include "core/tree/claim.h"
#include "core/tree/class.h"
#include "core/tree/condition.h"
#include "core/tree/match.h"
#include "core/tree/queue.h"
#include "core/tree/task.h"
#include "core/tree/worker.h"

#define RELEASES_MAX 100           /* orders in one transaction */
#define BEHIND_MS PREFETCH_WORK_MS /* a prefetched claim that waits longer than this is considered late */
#define CHECK_INTERVAL_MS 100      /* the minimum interval between searches that visit every claim */

static void
on_ordered(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct worker *worker = txn->owner;
	const bool there = reply_refused(reply, OP_CREATE, NODE_ORDER, RC_NODEEXISTS);
	const bool gone = reply_refused(reply, OP_CHECK, NODE_CLAIM, RC_NONODE);
	bool moved = false; /* a claim that shared a znode may have been moved to another one */

	assert(worker->rules->recall.pending);
	worker->rules->recall.pending = false;
	for (int i = 0; reply->rc != RC_OK && i < txn->item_count; i++) {
		struct claim *claim = claim_numbered(worker, (uint64_t)(uintptr_t)txn->items[i]);
		const bool why = i == reply->refused.item;

		if (!claim)
			continue;
		moved |= why && gone && claim->range_size > 1;
		if (!(why && there))
			claim_set_order(claim, VERB_RELEASE, false);
	}
	if (multi_outcome(reply) == MULTI_UNKNOWN || moved)
		worker_resolve_unknown(d->tree, worker);
	worker_release(d->tree, worker);
}

/* Stores the claims that may be recalled in *claims, least urgent first. Returns their number, capped at 'most'. */
static int
recallable_claims(struct dispatcher *d, struct worker *worker, int64_t most, struct claim ***claims)
{
	int count = 0;

	*claims = NULL;
	if (most <= 0)
		return 0;
	*claims = arena_alloc(&d->plan->arena, (worker->unresolved + 1) * sizeof **claims);
	for (struct claim *claim = worker->claims; claim; claim = claim->hh.next)
		if (claim->phase == CLAIM_HELD && !(claim->orders & (1 << VERB_RELEASE | 1 << VERB_KILL)))
			(*claims)[count++] = claim;
	qsort(*claims, (size_t)count, sizeof **claims, claim_compare_urgency);
	return count < most ? count : (int)most;
}

static void
recall_claims(struct dispatcher *d, struct worker *worker, struct claim **claims, int count, const char *why)
{
	assert(!worker->rules->recall.pending);

	struct record record = { .kind = REC_REMARK, .remark = { d->by, why, d->wall_ms } };
	struct txn *txn = count > 0 ? txn_new(d, "order", on_ordered, worker) : NULL;

	if (!txn)
		return;
	for (int i = 0; i < count && i < RELEASES_MAX; i++) {
		uint64_t n = claims[i]->n;

		/*
		 * Store the claim's number instead of a pointer, because the claim may be freed before the reply
		 * arrives.
		 */
		txn_item(txn, (void *)(uintptr_t)n);
		assert(claims[i]->worker == worker && claims[i]->phase == CLAIM_HELD);
		assert(!(claims[i]->orders & (1 << VERB_RELEASE | 1 << VERB_KILL)));
		claim_set_order(claims[i], VERB_RELEASE, true);
		txn_check(txn, claim_node(claims[i]), ANY_VERSION);
		txn_create(txn, claim_order_node(claims[i], VERB_RELEASE), &record);
	}
	worker->rules->recall.pending = true;
	worker->refs++;
}

static bool
may_recall(const struct worker *worker)
{
	return !worker->rules->recall.pending && worker->live == LIVE_PRESENT && !worker->unsettled && !worker->gone;
}

void
recall_urgent(struct dispatcher *d, struct worker *worker)
{
	int64_t over = -(worker->place.load.free + worker->place.prefetch + worker->place.failover_kept) / UNIT -
	    worker->release_ordered;
	struct claim **claims;
	int highest = PRIORITY_MAX;

	if (!may_recall(worker))
		return;
	int count = recallable_claims(d, worker, over, &claims);
	while (highest > PRIORITY_MIN && !worker->place.held[highest])
		highest--;
	while (count && claims[count - 1]->task->priority == highest)
		count--;
	recall_claims(d, worker, claims, count, "a task of higher priority is waiting");
}

/* ---- workers that fall behind ---- */

/*
 * Returns whether another worker could start the claimed task at once. If so, sets one of that worker's free slots
 * aside.
 */
static bool
fits_elsewhere(struct dispatcher *d, const struct claim *claim)
{
	const struct place_kind kind = task_kind(claim->task);

	for (struct worker *worker = d->tree->workers; worker; worker = worker->hh.next) {
		struct place_worker *place = &worker->place;

		if (worker == claim->worker || !worker->read_once || worker->gone || worker->live != LIVE_PRESENT ||
		    worker->draining || worker->unhealthy ||
		    worker->rules->recall.promised >= place->load.free / UNIT ||
		    place_refusal(&kind, place, true, NULL) != REFUSAL_NONE)
			continue;
		worker->rules->recall.promised++;
		return true;
	}
	return false;
}

/* Recalls the claims that the worker holds beyond what it has asked for. */
static void
recall_prefetched(struct dispatcher *d, struct worker *worker)
{
	int64_t over = -(worker->place.load.free + worker->place.prefetch) / UNIT - worker->release_ordered;
	struct claim **claims;
	int count = recallable_claims(d, worker, over, &claims);

	recall_claims(d, worker, claims, count, "other tasks are waiting");
	worker->rules->recall.surplus =
	    /* recall again later if an assignment is pending, or if not all orders fit into the transaction */
	    worker->assigning || count > RELEASES_MAX;
}

/* Selects among the claims that wait for a slot. is_reported is false if the leader only infers the wait. */
typedef bool claim_filter(const struct claim *claim, bool is_reported);

/*
 * Stores the selected claims that wait for a slot on the worker in *claims, least urgent first, and returns their
 * number. The worker's report names them, but may be a second old, so the claims beyond its slots count too.
 */
static int
unstarted_claims(struct dispatcher *d, struct worker *worker, claim_filter *selects, struct claim ***claims)
{
	const int64_t over = -worker->place.load.free / UNIT - worker->release_ordered;
	int held = over > 0 || worker->unstarted_count ? recallable_claims(d, worker, worker->unresolved, claims) : 0,
	    count = 0;

	for (int i = 0; i < held; i++) {
		const bool is_reported = worker_reports_unstarted((*claims)[i]);

		if ((i < over || is_reported) && selects((*claims)[i], is_reported))
			(*claims)[count++] = (*claims)[i];
	}
	return count;
}

static bool
can_move(const struct claim *claim, bool is_reported)
{
	(void)is_reported;
	return !condition_pins(claim->task);
}

/* Recalls the claims that have waited too long and can start elsewhere. The most urgent ones get the free slots. */
static void
recall_late(struct dispatcher *d, struct worker *worker)
{
	struct claim **claims = NULL;
	const int count = unstarted_claims(d, worker, can_move, &claims);
	struct claim **late = arena_alloc(&d->plan->arena, ((size_t)count + 1) * sizeof *late);
	int late_count = 0, lowest = PRIORITY_MAX + 1; /* the lowest priority of a late claim */

	for (int i = 0; i < count; i++)
		if (d->now_ms < claims[i]->assigned_ms + BEHIND_MS)
			plan_wake(d->plan, claims[i]->assigned_ms + BEHIND_MS);
		else if (claims[i]->task->priority < lowest)
			lowest = claims[i]->task->priority;
	for (int priority = PRIORITY_MAX; priority >= lowest; priority--)
		for (int i = 0; i < count; i++)
			if (claims[i]->task->priority == priority &&
			    (priority > lowest || d->now_ms >= claims[i]->assigned_ms + BEHIND_MS) &&
			    fits_elsewhere(d, claims[i]))
				late[late_count++] = claims[i];
	recall_claims(d, worker, late, late_count, "another worker is idle");
}

/*
 * Returns whether long tasks occupy the worker while other tasks are waiting, both on the worker and in
 * the queues. No worker becomes idle in that situation, so without a recall the tasks on the worker and those in the
 * queues would start without regard to each other's priorities.
 */
static bool
is_stalled(const struct dispatcher *d, const struct worker *worker)
{
	return d->tree->waiting && worker->unstarted_count && !worker->rules->prefetch.active &&
	    worker->run_seconds * 1000 >= PREFETCH_WORK_MS && worker->place.load.free < 0;
}

static void
recall_stalled(struct dispatcher *d, struct worker *worker)
{
	struct claim **claims = NULL;
	const int count = unstarted_claims(d, worker, can_move, &claims);

	recall_claims(d, worker, claims, count, "its slots are taken by long tasks");
}

/* Sets aside one slot on the target worker of each migration, so that no other task is recalled in order to use it. */
static void
promise_to_moves(struct dispatcher *d)
{
	struct conditions *conditions;

	DL_FOREACH (d->tree->moves, conditions) {
		struct worker *to = match_worker(d->tree, condition_find(conditions, CONDITION_TO)->text);

		if (to)
			to->rules->recall.promised++;
	}
}

/* ---- paused queues ---- */

static bool
is_stopped_by_pause(const struct claim *claim, bool is_reported)
{
	const struct class *class = claim->task->class;

	/* A claim with an order to release it is never preempted, so a running one must not get it by mistake. */
	return class->queue->paused && class->round.known && !class->round.place.placing.hook &&
	    (is_reported || !claim_is_preemptible(claim));
}

static bool
has_paused_claims(const struct tree *tree)
{
	for (const struct queue *queue = tree->queues; queue; queue = queue->hh.next)
		if (queue->paused && queue->claimed)
			return true;
	return false;
}

/*
 * Recalls the waiting claims of paused queues, which the workers would otherwise start. This depends only on the tree,
 * so a new leader continues.
 */
static void
recall_paused(struct dispatcher *d)
{
	bool is_busy = false;

	if (!has_paused_claims(d->tree))
		return;
	if (d->now_ms < d->rules.recall.pause_check_ms) {
		plan_wake(d->plan, d->rules.recall.pause_check_ms);
		return;
	}
	for (struct worker *worker = d->tree->workers; worker; worker = worker->hh.next) {
		if (may_recall(worker)) {
			struct claim **claims = NULL;
			const int count = unstarted_claims(d, worker, is_stopped_by_pause, &claims);

			recall_claims(d, worker, claims, count, "its queue is paused");
		}
		is_busy |= worker->rules->recall.pending;
	}
	/* A long task of a paused queue must not cause a search in every step. */
	if (!is_busy)
		d->rules.recall.pause_check_ms = d->now_ms + CHECK_INTERVAL_MS;
}

void
recall_surplus(struct worker *worker)
{
	worker->rules->recall.surplus = true;
}

void
recall_run(struct dispatcher *d)
{
	bool idle = false, behind = false;

	recall_paused(d);
	for (struct worker *worker = d->tree->workers; worker; worker = worker->hh.next) {
		worker->rules->recall.promised = 0;
		if (worker->rules->recall.surplus && may_recall(worker))
			recall_prefetched(d, worker);
		if (is_stalled(d, worker) && may_recall(worker))
			recall_stalled(d, worker);
		idle |= worker->place.load.free >= UNIT && worker->live == LIVE_PRESENT;
		behind |= worker->place.load.free < 0;
	}
	if (!idle || !behind || (d->tree->waiting && d->tree->place_due))
		return; /* idle workers first get the waiting tasks that fit */
	if (d->now_ms < d->rules.recall.check_ms) {
		plan_wake(d->plan, d->rules.recall.check_ms);
		return;
	}
	d->rules.recall.check_ms = d->now_ms + CHECK_INTERVAL_MS;
	for (struct worker *worker = d->tree->workers; worker; worker = worker->hh.next)
		match_inspect(d->tree, worker);
	promise_to_moves(d);
	for (struct worker *worker = d->tree->workers; worker; worker = worker->hh.next)
		if (worker->place.load.free < 0 && may_recall(worker))
			recall_late(d, worker);
}
