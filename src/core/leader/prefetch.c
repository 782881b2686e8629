/* SPDX-License-Identifier: Apache-2.0 */
/*
 * prefetch.c: keeps workers busy during a failover. If the leader's machine disappears, the next dispatcher takes over
 * only after the session timeout. When tasks are short, each worker is therefore assigned enough of them to last that
 * long.
 *
 * Prefetching must delay neither the prefetched tasks nor others, so these rules apply:
 *
 *     - Only one class of tasks may be waiting. When others arrive, the workers are ordered to return their surplus.
 *     - The backlog must be long, so that the tasks of a lost worker are rerun before the end of the backlog is
 *       reached.
 *     - When the backlog becomes shorter, the workers first finish what they have.
 *     - Workers get one second of work at a time, so that tasks start nearly in queue order.
 *     - A worker that falls behind, because a long task is among the short ones, returns its surplus.
 *     - When workers are added, all return their surplus, so that the new ones do not start later tasks first.
 *
 * A new leader knows nothing of earlier prefetching. It finds workers that have enough tasks, and lets them continue.
 */
#include <assert.h>

#include "core/leader/leader.h"
#include "core/tree/claim.h"
#include "core/tree/class.h"
#include "core/tree/queue.h"
#include "core/tree/worker.h"

#define TAKE_OVER_MS 2000 /* the time that a new leader needs to take over after the old leader's session has expired */
#define COOLDOWN_MS 60000 /* pause after a worker had to return its tasks, which doubles the writes per task */
#ifndef LONG_LINE_MS      /* the simulator overrides this, because its backlogs are shorter */
/*
 * The minimum backlog for prefetching, in milliseconds of work: the prefetched tasks, plus a session timeout, plus the
 * time after which a worker is declared lost.
 */
#define LONG_LINE_MS(failover_ms, lost_after_ms) (2 * (failover_ms) + (lost_after_ms))
#endif

/*
 * Returns the class of the waiting tasks with the highest priority, and stores that priority in *at. Returns NULL if
 * there is no such class or more than one, or if its tasks must not be prefetched.
 */
static const struct class *
next_class(const struct dispatcher *d, int *at)
{
	const struct class *next = NULL;

	for (int priority = PRIORITY_MAX; priority >= PRIORITY_MIN && !next; priority--)
		for (const struct queue *queue = d->tree->queues; queue; queue = queue->hh.next)
			for (const struct class *class = queue->classes; class; class = class->hh.next) {
				if (!class->round.waiting[priority] || !round_class_open(&class->round))
					continue;
				if (next || !class->round.known || class->lists[true].ready[priority].count)
					return NULL;
				next = class;
				*at = priority;
			}
	if (!next || !place_may_prefetch(&next->round.place) || next->queue->round.limit || d->tree->moves ||
	    d->tree->bound || d->max_rate)
		return NULL;
	return next;
}

static bool
has_short_tasks(const struct worker *worker)
{
	return worker->live == LIVE_PRESENT && worker->run_seconds > 0 && worker->run_seconds * 1000 < PREFETCH_WORK_MS;
}

/* Returns how much work the worker completes in ms, as the sum of the tasks' slots in thousandths (UNIT). */
static double
work_in(const struct worker *worker, int64_t ms)
{
	assert(worker->run_seconds > 0);
	return (double)worker->slots * UNIT * (double)ms / (worker->run_seconds * 1000);
}

static bool
is_backlog_long(const struct dispatcher *d, const struct class *class, int64_t failover_ms)
{
	double backlog = 0, enough = 0;

	for (int priority = PRIORITY_MIN; priority <= PRIORITY_MAX; priority++)
		backlog += (double)class->round.waiting[priority] * (double)class->round.place.placing.need.slots;
	for (const struct worker *worker = d->tree->workers; worker; worker = worker->hh.next)
		if (has_short_tasks(worker))
			enough += work_in(worker, LONG_LINE_MS(failover_ms, worker->lost_after_ms));
	return backlog > enough;
}

/* Returns whether the worker's next unstarted task has waited 1.5 times as long as the whole prefetch should take. */
static bool
falls_behind(const struct dispatcher *d, const struct worker *worker, int64_t failover_ms)
{
	const struct claim *claim = worker->claims;

	for (int i = 0; claim && i < worker->slots; i++)
		claim = claim->hh.next;
	return claim && d->now_ms - claim->assigned_ms > failover_ms + failover_ms / 2;
}

static int
slots_at_work(const struct dispatcher *d)
{
	int slots = 0;

	for (const struct worker *worker = d->tree->workers; worker; worker = worker->hh.next)
		if (worker->live == LIVE_PRESENT && !worker->draining && !worker->unhealthy)
			slots += worker->slots;
	return slots;
}

/* Returns the slots, in thousandths, of the tasks that the worker holds beyond what it has asked for. */
static int64_t
surplus(const struct worker *worker)
{
	const int64_t beyond = -(worker->place.load.free + worker->place.prefetch);

	return beyond > 0 ? beyond : 0;
}

static int64_t
prefetch_limit(double value, int64_t most)
{
	return value < (double)most ? (int64_t)value : most;
}

/* Allows the worker another second of work in the next round, unless that would exceed its prefetch limit. */
static void
extend_prefetch(struct dispatcher *d, struct worker *worker, const struct class *class, int priority,
    int64_t failover_ms)
{
	struct place_worker *place = &worker->place;
	const int64_t all = prefetch_limit(work_in(worker, failover_ms), PREFETCH_MAX * UNIT - place->prefetch);
	const int64_t step = prefetch_limit(work_in(worker, PREFETCH_WORK_MS), all), has = surplus(worker);
	const int64_t before = place->prefetch_priority == priority ? place->failover_prefetch : 0;
	const bool has_room = has + step <= all;

	assert(has_short_tasks(worker) && !worker->rules->recall.surplus);
	assert(class->round.known && place_may_prefetch(&class->round.place));
	place->failover_prefetch = has_room ? has + step : 0;
	place->prefetch_class = &class->round.place;
	place->prefetch_priority = priority; /* lower priorities of this class must not overtake other classes */
	place->failover_kept = has_room ? has + step : has;
	worker->rules->prefetch.active = true;
	d->tree->place_due |= place->failover_prefetch > before;
}

/* Stops prefetching for the worker, which keeps the tasks that it already has. */
static void
stop_prefetch(struct worker *worker)
{
	const int64_t has = worker->rules->prefetch.active ? surplus(worker) : 0;

	if (worker->place.failover_kept > has)
		worker->place.failover_kept = has;
	worker->place.failover_prefetch = 0;
}

void
prefetch_run(struct dispatcher *d)
{
	int priority = 0;
	const struct class *next = next_class(d, &priority);
	const int64_t failover_ms = d->timeout_ms + TAKE_OVER_MS;
	const int slots = slots_at_work(d);
	const bool same = next && next == d->rules.prefetch.class && slots <= d->rules.prefetch.slots,
		   more = same && is_backlog_long(d, next, failover_ms);

	d->rules.prefetch.class = next;
	d->rules.prefetch.slots = slots;
	for (struct worker *worker = d->tree->workers; worker; worker = worker->hh.next) {
		if (worker->rules->prefetch.active && (!same || falls_behind(d, worker, failover_ms))) {
			worker->rules->prefetch.active = false;
			recall_surplus(worker);
			worker->rules->prefetch.not_before_ms = d->now_ms + COOLDOWN_MS;
		}
		worker->rules->prefetch.active = worker->rules->prefetch.active && surplus(worker);
		if (more && !worker->rules->recall.surplus && has_short_tasks(worker) &&
		    d->now_ms >= worker->rules->prefetch.not_before_ms)
			extend_prefetch(d, worker, next, priority, failover_ms);
		else
			stop_prefetch(worker);
	}
}
