/* SPDX-License-Identifier: Apache-2.0 */
/*
 * preempt.c: running tasks that give way. A task that has waited for long, and fits nowhere, gets a worker on which
 * tasks of lower priorities run whose class says that they may be stopped for others: they are told so, save their
 * work, and are given back, which uses no attempt. One worker at a time, as few tasks as will do, the lowest priority
 * first, of these the latest.
 *
 * Nothing of it is remembered: the orders stand in the worker's folder, and as long as one does no other worker is
 * looked at.
 */
#include <assert.h>
#include <stdlib.h>

#include "core/leader/leader.h"
#include "core/tree/claim.h"
#include "core/tree/class.h"
#include "core/tree/queue.h"
#include "core/tree/task.h"
#include "core/tree/worker.h"

#define LOOK_MS 5000 /* between two looks while somebody could give way */

static bool
is_preemptible(const struct claim *claim)
{
	const struct class *class = claim->task->class;

	return claim->phase == CLAIM_HELD && class->round.known &&
	    class_yields(&class->round.place.placing, class->mode);
}

static bool
any_preemptible(const struct dispatcher *d)
{
	for (const struct queue *queue = d->tree->queues; queue; queue = queue->hh.next)
		for (const struct class *class = queue->classes; class; class = class->hh.next)
			if (class->round.claims && class->round.place.placing.preemptible)
				return true;
	return false;
}

/* Somebody is on the way out. */
static bool
is_in_progress(const struct dispatcher *d)
{
	for (const struct worker *worker = d->tree->workers; worker; worker = worker->hh.next)
		for (const struct claim *claim = worker->live == LIVE_THERE ? worker->claims : NULL; claim;
		     claim = claim->hh.next)
			if (is_preemptible(claim) && claim->orders & 1 << VERB_REQUEUE)
				return true;
	return false;
}

static bool
fits(const struct place_kind *kind, const struct place_worker *worker)
{
	return place_refusal(kind, worker, true, NULL) == REFUSAL_NONE;
}

/*
 * Which claims of the folder must go so that a task of this kind fits: their number, 0 = none would help. claims has
 * room for all.
 */
static int
choose_victims(const struct worker *worker, const struct place_kind *kind, struct claim **claims)
{
	struct place_worker then = worker->place;
	int count = 0, chosen = 0, left = 0;

	then.closed = then.reserved = false;
	for (struct claim *claim = worker->claims; claim; claim = claim->hh.next)
		if (is_preemptible(claim) && claim->task->priority < kind->priority &&
		    !(claim->orders & (1 << VERB_RELEASE | 1 << VERB_KILL)))
			claims[count++] = claim;
	if (!count)
		return 0;
	assert(count <= (int)worker->unresolved);
	qsort(claims, (size_t)count, sizeof *claims, claim_compare_urgency);
	while (chosen < count && !fits(kind, &then)) {
		place_release(&then, &claims[chosen]->task->class->round.place, claims[chosen]->task->priority);
		chosen++;
	}
	if (!fits(kind, &then))
		return 0;
	/* Those that turn out not to help stay, the more urgent ones first. */
	for (int i = chosen; i-- > 0;) {
		const struct place_class *place = &claims[i]->task->class->round.place;

		place_take(&then, place, claims[i]->task->priority);
		if (fits(kind, &then)) {
			claims[i] = NULL;
			continue;
		}
		place_release(&then, place, claims[i]->task->priority);
	}
	for (int i = 0; i < chosen; i++)
		if (claims[i])
			claims[left++] = claims[i];
	return left;
}

static void
make_room(struct dispatcher *d, struct worker *worker, struct claim **claims, int count, struct round_class *class,
    int priority)
{
	assert(count > 0);
	assert(worker->live == LIVE_THERE);
	assert(is_preemptible(claims[0]) && claims[0]->task->priority < priority);
	plan_note(d->plan, NOTICE,
	    "worker %s: %d tasks are stopped for one of priority %d in queue %s that has waited long", worker->name,
	    count, priority, class->queue->name);
	for (int i = 0; i < count; i++)
		order_claim(d, claims[i], VERB_REQUEUE, "stopped for a higher priority");
	round_reserve(&d->tree->round, class, priority, &worker->place);
}

/* Finds the worker that loses the fewest tasks. False when there is none, or no need. */
static bool
find_room(struct dispatcher *d, struct round_class *class, int priority)
{
	const struct place_kind kind = { &class->place, priority, false };
	struct worker *best = NULL;
	struct claim **claims = NULL;
	int count = 0;

	assert(class->known && class->waiting[priority] > 0);
	round_survey(&d->tree->round, class);
	for (struct worker *worker = d->tree->workers; worker; worker = worker->hh.next) {
		struct claim **these = arena_alloc(&d->plan->arena, (worker->unresolved + 1) * sizeof *these);

		if (fits(&kind, &worker->place))
			return false;
		int needed =
		    worker->live == LIVE_THERE && !worker->unsettled ? choose_victims(worker, &kind, these) : 0;
		if (needed && (!best || needed < count)) {
			best = worker;
			claims = these;
			count = needed;
		}
	}
	if (best)
		make_room(d, best, claims, count, class, priority);
	return best != NULL;
}

/* The first task of the class has waited for long, and nothing but room keeps it waiting. */
static bool
is_starving(struct dispatcher *d, struct round_class *class, int priority)
{
	struct round_task first;

	return class->known && class->waiting[priority] && round_within_limits(&d->tree->round, class) &&
	    d->tree->round.first(d->tree, &class->lines[false], priority, &first) &&
	    d->now_ms - first.since_ms >= PREEMPT_AFTER_MS;
}

void
preempt_run(struct dispatcher *d)
{
	if (d->now_ms < d->rules.preempt.check_ms && !d->tree->aged)
		return;
	d->tree->aged = false;
	d->rules.preempt.check_ms = d->tree->waiting && any_preemptible(d) ? d->now_ms + LOOK_MS : 0;
	if (!d->rules.preempt.check_ms || is_in_progress(d))
		return;
	for (int priority = PRIORITY_MAX; priority > PRIORITY_MIN; priority--)
		for (struct round_queue *queue = d->tree->round.waiting[priority] ? d->tree->round.queues : NULL; queue;
		     queue = queue->next)
			for (struct round_class *class = queue->classes; class; class = class->next)
				if (round_class_open(class) && is_starving(d, class, priority) &&
				    find_room(d, class, priority))
					return;
}
