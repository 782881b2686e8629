/* SPDX-License-Identifier: Apache-2.0 */
/*
 * prefetch.c: when the leader's machine vanishes, the next dispatcher leads only after the session time-out. Where
 * tasks are short, workers are given so many of them that they can work until then.
 *
 * Nobody is to wait for that, neither these tasks nor others. So:
 *
 *	Only one class of tasks waits. When others come, the workers are told to give back what they do not need
 *	  themselves.
 *	Its line is long. Should a worker be lost, the tasks that it was given are run elsewhere before a new one at the
 *	  end of the line.
 *	When the line gets shorter, workers first do what they have.
 *	Workers are given a second's work at a time, so that tasks start nearly in the order of the line.
 *	When a worker falls behind because a long task is among the short ones, it gives the others back.
 *	When workers are added, all give back: the new ones must not start the end of the line first.
 *
 * A new leader remembers nothing of it. It finds workers that have enough, and lets them work.
 */
#include <assert.h>

#include "core/leader/leader.h"
#include "core/tree/claim.h"
#include "core/tree/class.h"
#include "core/tree/queue.h"
#include "core/tree/worker.h"

#define TAKE_OVER_MS 2000 /* a new leader needs no longer, once the session of the old one is over */
#define AGAIN_MS 60000    /* tasks that are given back cost twice as much, so this does not happen again before */
#ifndef LONG_LINE_MS      /* tests/sim has shorter lines */
/* work that waits, a session time-out, and lost_after */
#define LONG_LINE_MS(bridge_ms, lost_after_ms) (2 * (bridge_ms) + (lost_after_ms))
#endif

/*
 * The class of all tasks that come next, if these may wait at workers; NULL = there are several, or none. *at: their
 * priority.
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
				if (next || !class->round.known || class->ready[priority][true].count)
					return NULL;
				next = class;
				*at = priority;
			}
	if (!next || !place_may_wait(&next->round.place) || next->queue->round.limit || d->tree->moves ||
	    d->tree->bound || d->max_rate)
		return NULL;
	return next;
}

static bool
has_short_tasks(const struct worker *worker)
{
	return worker->live == LIVE_THERE && worker->run_seconds > 0 && worker->run_seconds * 1000 < AHEAD_WORK_MS;
}

/* What it does in that time, in slots' worth of tasks. */
static double
work_in(const struct worker *worker, int64_t ms)
{
	assert(worker->run_seconds > 0);
	return (double)worker->slots * UNIT * (double)ms / (worker->run_seconds * 1000);
}

static bool
is_long(const struct dispatcher *d, const struct class *class, int64_t bridge_ms)
{
	double line = 0, enough = 0;

	for (int priority = PRIORITY_MIN; priority <= PRIORITY_MAX; priority++)
		line += (double)class->round.waiting[priority] * (double)class->round.place.placing.need.slots;
	for (const struct worker *worker = d->tree->workers; worker; worker = worker->hh.next)
		if (has_short_tasks(worker))
			enough += work_in(worker, LONG_LINE_MS(bridge_ms, worker->lost_after_ms));
	return line > enough;
}

/* The task that starts next there has waited for longer than all of them together should take. */
static bool
falls_behind(const struct dispatcher *d, const struct worker *worker, int64_t bridge_ms)
{
	const struct claim *claim = worker->claims;

	for (int i = 0; claim && i < worker->slots; i++)
		claim = claim->hh.next;
	return claim && d->now_ms - claim->given_ms > bridge_ms + bridge_ms / 2;
}

static int
slots_at_work(const struct dispatcher *d)
{
	int slots = 0;

	for (const struct worker *worker = d->tree->workers; worker; worker = worker->hh.next)
		if (worker->live == LIVE_THERE && !worker->draining && !worker->unfit)
			slots += worker->slots;
	return slots;
}

/* Slots' worth of tasks that it has and does not need itself. */
static int64_t
surplus(const struct worker *worker)
{
	const int64_t beyond = -(worker->place.load.free + worker->place.ahead);

	return beyond > 0 ? beyond : 0;
}

static int64_t
prefetch_limit(double value, int64_t most)
{
	return value < (double)most ? (int64_t)value : most;
}

/* It may get more in the next round, if a second's work has room; else it works off that much first. */
static void
extend_prefetch(struct dispatcher *d, struct worker *worker, const struct class *class, int priority, int64_t bridge_ms)
{
	struct place_worker *place = &worker->place;
	const int64_t all = prefetch_limit(work_in(worker, bridge_ms), AHEAD_MAX * UNIT - place->ahead);
	const int64_t step = prefetch_limit(work_in(worker, AHEAD_WORK_MS), all), has = surplus(worker);
	const int64_t before = place->bridge_priority == priority ? place->bridge : 0;
	const bool has_room = has + step <= all;

	assert(has_short_tasks(worker) && !worker->rules->recall.surplus);
	assert(class->round.known && place_may_wait(&class->round.place));
	place->bridge = has_room ? has + step : 0;
	place->bridge_of = &class->round.place;
	place->bridge_priority = priority; /* tasks of other classes come before its lower ones */
	place->keeps = has_room ? has + step : has;
	worker->rules->prefetch.active = true;
	d->tree->place_due |= place->bridge > before;
}

/* It gets no more. It keeps what it was given until that is done. */
static void
stop_prefetch(struct worker *worker)
{
	const int64_t has = worker->rules->prefetch.active ? surplus(worker) : 0;

	if (worker->place.keeps > has)
		worker->place.keeps = has;
	worker->place.bridge = 0;
}

void
prefetch_run(struct dispatcher *d)
{
	int priority = 0;
	const struct class *next = next_class(d, &priority);
	const int64_t bridge_ms = d->timeout_ms + TAKE_OVER_MS;
	const int slots = slots_at_work(d);
	const bool same = next && next == d->rules.prefetch.class && slots <= d->rules.prefetch.slots,
		   more = same && is_long(d, next, bridge_ms);

	d->rules.prefetch.class = next;
	d->rules.prefetch.slots = slots;
	for (struct worker *worker = d->tree->workers; worker; worker = worker->hh.next) {
		if (worker->rules->prefetch.active && (!same || falls_behind(d, worker, bridge_ms))) {
			worker->rules->prefetch.active = false;
			recall_surplus(worker);
			worker->rules->prefetch.not_before_ms = d->now_ms + AGAIN_MS;
		}
		worker->rules->prefetch.active = worker->rules->prefetch.active && surplus(worker);
		if (more && !worker->rules->recall.surplus && has_short_tasks(worker) &&
		    d->now_ms >= worker->rules->prefetch.not_before_ms)
			extend_prefetch(d, worker, next, priority, bridge_ms);
		else
			stop_prefetch(worker);
	}
}
