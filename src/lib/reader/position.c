/* SPDX-License-Identifier: Apache-2.0 */
/*
 * position.c: computes the position of a waiting task among its competitors.
 */
#include "config.h"

#include "lib/reader/position.h"

#include <string.h>
#include <utlist.h>

#include "core/tree/class.h"
#include "core/tree/condition.h"
#include "core/tree/match.h"
#include "core/tree/queue.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"
#include "core/tree/worker.h"

/* The workers that tasks compete for. The first scope in which a worker could run the task applies. */
enum worker_scope {
	WORKERS_ACCEPTING,
	WORKERS_REGISTERED, /* also those that are draining or unhealthy */
	WORKERS_NONE,       /* only the order in the queue is known */
};

static bool
worker_accepts(const struct worker *worker, const struct class *class, enum worker_scope scope)
{
	const struct place_worker *place = &worker->place;

	if (place->lost)
		return false;
	if (scope != WORKERS_REGISTERED && (place->draining || place->unhealthy))
		return false;
	return place_match(&class->round.place, place, NULL) == REFUSAL_NONE;
}

bool
position_eligible(const struct task *task, const struct worker *worker)
{
	return worker_accepts(worker, task->class, WORKERS_ACCEPTING);
}

static bool
share_a_worker(const struct tree *tree, const struct class *class, const struct class *other, enum worker_scope scope)
{
	for (const struct worker *worker = tree->workers; worker; worker = worker->hh.next)
		if (worker_accepts(worker, class, scope) && worker_accepts(worker, other, scope))
			return true;
	return false;
}

static bool
has_worker(const struct tree *tree, const struct class *class, enum worker_scope scope)
{
	return share_a_worker(tree, class, class, scope);
}

static bool
share_a_limit(const struct placing *one, const struct placing *other)
{
	for (int i = 0; i < one->limit_count; i++)
		for (int k = 0; k < other->limit_count; k++)
			if (!strcmp(one->limits[i].name, other->limits[k].name))
				return true;
	return false;
}

static bool
competes_for_workers(const struct tree *tree, const struct class *class, const struct class *other,
    enum worker_scope scope)
{
	return other->round.known && round_within_limits(&tree->round, &other->round) &&
	    share_a_worker(tree, class, other, scope);
}

static bool
competes_in_queue(const struct tree *tree, const struct class *class, const struct class *other,
    enum worker_scope scope)
{
	if (other == class || scope == WORKERS_NONE)
		return true;
	if (competes_for_workers(tree, class, other, scope))
		return true;
	return other->round.known && share_a_limit(&class->round.place.placing, &other->round.place.placing) &&
	    has_worker(tree, other, scope);
}

static void
count_in_order(const struct task *task, const struct task *other, struct position *position)
{
	if (other == task)
		return;
	if (match_order(other, task) < 0)
		position->before++;
	else
		position->behind++;
}

/* Counts a task of the same queue and priority. The queue may have limited their priorities to the same value. */
static void
count_in_line(const struct task *task, const struct task *other, struct position *position)
{
	if (other->requested_priority > task->requested_priority)
		position->higher++;
	else if (other->requested_priority < task->requested_priority)
		position->behind++;
	else if (other->class->round.group == task->class->round.group) /* different groups take turns */
		count_in_order(task, other, position);
}

static void
count_in_queue(const struct task *task, const struct class *other, struct position *position)
{
	for (int priority = PRIORITY_MIN; priority < task->priority; priority++)
		position->behind += other->round.waiting[priority];
	for (const struct round_line *line = other->round.lines; line; line = line->next)
		for (uint32_t i = 0; i < class_ready(line, task->priority)->count; i++)
			count_in_line(task, class_ready(line, task->priority)->items[i], position);
}

static void
count_queue(const struct tree *tree, const struct task *task, const struct queue *queue, enum worker_scope scope,
    struct position *position)
{
	const bool own = queue == task->segment->queue;
	const int64_t others_before = position->in_other_queues;

	for (const struct class *other = queue->classes; other; other = other->hh.next) {
		if (own && competes_in_queue(tree, task->class, other, scope))
			count_in_queue(task, other, position);
		if (!round_class_open(&other->round) || !competes_for_workers(tree, task->class, other, scope))
			continue;
		for (int priority = task->priority + 1; priority <= PRIORITY_MAX; priority++)
			position->higher += other->round.waiting[priority];
		if (!own)
			position->in_other_queues += other->round.waiting[task->priority];
	}

	if (own || position->in_other_queues > others_before)
		position->total_weight += queue->round.weight;
}

/* Counts the ordinary tasks that precede a pinned or moved task of a queue that limits priorities. */
static int64_t
count_before_limited(const struct tree *tree, const struct task *task)
{
	const struct worker *worker = match_worker(tree, condition_bound_worker(task));
	int64_t count = 0;

	for (const struct queue *queue = tree->queues; queue && worker; queue = queue->hh.next)
		for (const struct class *class = queue->classes; class; class = class->hh.next) {
			if (!class->round.competes || !worker_accepts(worker, class, WORKERS_REGISTERED))
				continue;
			for (int priority = task->segment->queue->max_priority; priority <= PRIORITY_MAX; priority++)
				count += class->round.waiting[priority];
		}
	return count;
}

/* A task that is pinned or being migrated competes with those of the same kind for the same worker. */
static struct position
position_on_worker(const struct tree *tree, const struct task *task)
{
	const struct conditions *list = condition_pins(task) ? tree->pinned : tree->moves;
	const struct conditions *other;
	struct position position = { 0 };

	DL_FOREACH (list, other) {
		if (!other->task || other->task->phase != TASK_BOUND)
			continue;
		if (strcmp(condition_bound_worker(other->task), condition_bound_worker(task)) == 0)
			count_in_order(task, other->task, &position);
	}
	if (task->segment->queue->max_priority < PRIORITY_MAX)
		position.higher = count_before_limited(tree, task);
	return position;
}

struct position
position_of(const struct tree *tree, const struct task *task)
{
	enum worker_scope scope = WORKERS_ACCEPTING;
	struct position position = { 0 };

	if (task->phase == TASK_BOUND)
		return position_on_worker(tree, task);

	while (scope != WORKERS_NONE && !has_worker(tree, task->class, scope))
		scope++;
	position.fits = scope == WORKERS_ACCEPTING;
	for (const struct queue *queue = tree->queues; queue; queue = queue->hh.next)
		count_queue(tree, task, queue, scope, &position);
	return position;
}
