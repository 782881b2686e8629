/* SPDX-License-Identifier: Apache-2.0 */
/*
 * preempt.c: preempts running tasks. If a task has waited for PREEMPT_AFTER_MS and fits on no worker, the leader looks
 * for a worker that runs preemptible tasks of lower priority. These are ordered to stop; they can save their work, and
 * are requeued without using up an attempt. The leader clears one worker at a time and stops as few tasks as possible,
 * beginning with the lowest priority and, within that, the most recently assigned. Among waiting tasks of the same
 * priority, the queue with the smallest share goes first.
 *
 * The rule keeps no state about a preemption. The orders are znodes, and no other worker is considered while one
 * exists.
 */
#include <assert.h>
#include <stdlib.h>

#include "core/leader/leader.h"
#include "core/placement/reservation.h"
#include "core/placement/share.h"
#include "core/tree/claim.h"
#include "core/tree/class.h"
#include "core/tree/queue.h"
#include "core/tree/task.h"
#include "core/tree/worker.h"

#define CHECK_INTERVAL_MS 5000 /* the interval between checks while preemptible tasks are running */

static bool
is_preemptible(const struct claim *claim)
{
	const struct class *class = claim->task->class;

	return claim->phase == CLAIM_HELD && class->round.known &&
	    class_is_preemptible(&class->round.place.placing, class->mode);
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

/* Returns whether a preemptible task has been ordered to stop and is still running. */
static bool
is_in_progress(const struct dispatcher *d)
{
	for (const struct worker *worker = d->tree->workers; worker; worker = worker->hh.next)
		for (const struct claim *claim = worker->live == LIVE_PRESENT ? worker->claims : NULL; claim;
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
 * Stores in claims the worker's claims that must be preempted for a task of this kind to fit. Returns their number, or
 * 0 if preemption would not help. claims must have room for all of the worker's claims.
 */
static int
choose_victims(const struct worker *worker, const struct place_kind *kind, struct claim **claims)
{
	struct place_worker simulated = worker->place;
	int count = 0, chosen = 0, left = 0;

	simulated.closed = simulated.reserved = false;
	for (struct claim *claim = worker->claims; claim; claim = claim->hh.next)
		if (is_preemptible(claim) && claim->task->priority < kind->priority &&
		    !(claim->orders & (1 << VERB_RELEASE | 1 << VERB_KILL)))
			claims[count++] = claim;
	if (!count)
		return 0;
	assert(count <= (int)worker->unresolved);
	qsort(claims, (size_t)count, sizeof *claims, claim_compare_urgency);
	while (chosen < count && !fits(kind, &simulated)) {
		place_release(&simulated, &claims[chosen]->task->class->round.place, claims[chosen]->task->priority);
		chosen++;
	}
	if (!fits(kind, &simulated))
		return 0;
	/* Remove from the selection the tasks that need not be stopped after all, beginning with the most urgent. */
	for (int i = chosen; i-- > 0;) {
		const struct place_class *place = &claims[i]->task->class->round.place;

		place_take(&simulated, place, claims[i]->task->priority);
		if (fits(kind, &simulated)) {
			claims[i] = NULL;
			continue;
		}
		place_release(&simulated, place, claims[i]->task->priority);
	}
	for (int i = 0; i < chosen; i++)
		if (claims[i])
			claims[left++] = claims[i];
	return left;
}

static void
make_room(struct dispatcher *d, struct worker *worker, struct claim **claims, int count, struct round_line *line,
    int priority)
{
	assert(count > 0);
	assert(worker->live == LIVE_PRESENT);
	assert(is_preemptible(claims[0]) && claims[0]->task->priority < priority);
	plan_note(d->plan, NOTICE, "worker %s: preempting %d tasks for a long-waiting task of priority %d in queue %s",
	    worker->name, count, priority, line->class->queue->name);
	for (int i = 0; i < count; i++)
		order_claim(d, claims[i], VERB_REQUEUE, "preempted by a task of higher priority");
	reservation_for_preemption(&d->tree->round, line, priority, &worker->place);
}

/*
 * Preempts tasks on the worker that would lose the fewest. Returns false if no worker qualifies, or if the task already
 * fits somewhere.
 */
static bool
find_room(struct dispatcher *d, struct round_line *line, int priority)
{
	const struct round_class *class = line->class;
	const struct place_kind kind = round_kind(line, priority);
	struct worker *best = NULL;
	struct claim **claims = NULL;
	int count = 0;

	assert(class->known && class->waiting[priority] > 0);
	round_count_spread(&d->tree->round, class);
	for (struct worker *worker = d->tree->workers; worker; worker = worker->hh.next) {
		struct claim **victims = arena_alloc(&d->plan->arena, (worker->unresolved + 1) * sizeof *victims);

		if (fits(&kind, &worker->place))
			return false;
		int needed =
		    worker->live == LIVE_PRESENT && !worker->unsettled ? choose_victims(worker, &kind, victims) : 0;
		if (needed && (!best || needed < count)) {
			best = worker;
			claims = victims;
			count = needed;
		}
	}
	if (best)
		make_room(d, best, claims, count, line, priority);
	return best != NULL;
}

/*
 * Returns whether the first task of the line at this priority has waited for PREEMPT_AFTER_MS, and is blocked only by
 * a lack of capacity.
 */
static bool
is_starving(struct dispatcher *d, const struct round_line *line, int priority)
{
	const struct round_class *class = line->class;
	struct round_task first;

	return class->known && round_class_open(class) && !line->suspect &&
	    round_within_limits(&d->tree->round, class) && d->tree->round.first(d->tree, line, priority, &first) &&
	    d->now_ms - first.since_ms >= PREEMPT_AFTER_MS;
}

/* Returns whether tasks were preempted for a task of the queue at this priority. */
static bool
preempt_for_queue(struct dispatcher *d, const struct round_queue *queue, int priority)
{
	for (struct round_class *class = queue->classes; class; class = class->next)
		for (struct round_line *line = class->lines; line; line = line->next)
			if (is_starving(d, line, priority) && find_room(d, line, priority))
				return true;
	return false;
}

/* Returns the queues that compete for workers, in the order of their shares. The array ends with NULL. */
static const struct round_queue **
sort_queues(struct dispatcher *d)
{
	const struct round *round = &d->tree->round;
	const struct round_queue **queues =
	    arena_alloc(&d->plan->arena, (HASH_COUNT(d->tree->queues) + 1) * sizeof *queues);
	int count = 0;

	for (const struct round_queue *queue = round->queues; queue; queue = queue->next) {
		int at = count;

		if (!queue->share.competing)
			continue;
		for (; at > 0 && share_precedes(round, queue, queues[at - 1]); at--)
			queues[at] = queues[at - 1];
		queues[at] = queue;
		count++;
	}
	return queues;
}

void
preempt_run(struct dispatcher *d)
{
	if (d->now_ms < d->rules.preempt.check_ms && !d->tree->aged)
		return;
	d->tree->aged = false;
	d->rules.preempt.check_ms = d->tree->waiting && any_preemptible(d) ? d->now_ms + CHECK_INTERVAL_MS : 0;
	if (!d->rules.preempt.check_ms || is_in_progress(d))
		return;
	const struct round_queue **queues = sort_queues(d);

	for (int priority = PRIORITY_MAX; priority > PRIORITY_MIN; priority--)
		for (int i = 0; queues[i]; i++)
			if (queues[i]->waiting[priority] && preempt_for_queue(d, queues[i], priority))
				return;
}
