/* SPDX-License-Identifier: Apache-2.0 */
/*
 * demand.c: simulates placing the ready tasks that the concurrency limits allow on copies of the workers. The slots
 * needed by the tasks that do not fit are the demand: those tasks would run if there were another worker.
 */
#include "core/tree/demand.h"

#include "core/tree/class.h"
#include "core/tree/condition.h"
#include "core/tree/limit.h"
#include "core/tree/match.h"
#include "core/tree/queue.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"
#include "core/tree/worker.h"

struct demand {
	struct tree *tree;
	struct round round;           /* counts the use of named limits */
	struct place_worker **copies; /* copies of all workers, in the order of tree.workers */
	struct place_worker **idle;   /* the copies that accept tasks and had free slots at the beginning */
	int count, idle_count;
};

static void
copy_workers(struct demand *demand, struct arena *arena)
{
	const size_t size = (HASH_COUNT(demand->tree->workers) + 1) * sizeof *demand->copies;

	demand->copies = arena_alloc(arena, size);
	demand->idle = arena_alloc(arena, size);
	for (const struct worker *worker = demand->tree->workers; worker; worker = worker->hh.next) {
		struct place_worker *copy = arena_alloc(arena, sizeof *copy);

		/* The flags in worker.place date from the last placement round, so reset them in the copy. */
		*copy = worker->place;
		copy->closed = false;
		copy->alone = worker->unresolved == 1 && worker->claims->task->suspect;
		demand->copies[demand->count++] = copy;
		if (worker->live == LIVE_PRESENT && worker->record_known && !worker->gone && !worker->draining &&
		    !worker->unhealthy && worker->refused == RC_OK && copy->load.free > 0)
			demand->idle[demand->idle_count++] = copy;
	}
}

static void
survey_spread(struct demand *demand, const struct class *class)
{
	int i = 0;

	for (const struct worker *worker = demand->tree->workers; worker; worker = worker->hh.next)
		demand->copies[i++]->of_class = match_count(NULL, &class->round, 0, &worker->place);
	place_spread(&class->round.place, demand->copies, demand->count);
}

/* Places count tasks on free slots, and adds those that do not fit to the demand of their queue. */
static void
add_tasks(struct demand *demand, const struct class *class, struct place_kind kind, int64_t count)
{
	const struct placing *placing = &kind.class->placing;

	if (placing->spread_max && demand->idle_count)
		survey_spread(demand, class);
	for (int i = 0; i < demand->idle_count && count > 0; i++) {
		struct place_worker *worker = demand->idle[i];

		while (count > 0 && place_now(&kind, worker, true, NULL) == REFUSAL_NONE &&
		    place_match(kind.class, worker, NULL) == REFUSAL_NONE) {
			place_take(worker, kind.class, kind.priority);
			worker->alone = kind.suspect;
			if (placing->spread_max)
				place_spread_one(worker);
			count--;
		}
	}
	if (!where_is_pinned(&kind.class->where))
		class->queue->demand.slots += count * placing->need.slots;
}

static bool
may_start(const struct tree *tree, const struct class *class)
{
	return class->round.known && match_queue_open(class->queue) && !class_lacks_store(tree, class) &&
	    !class->queue->invalid && (!class->queue->paused || class->round.place.placing.hook);
}

/*
 * Counts the tasks that are assigned to a worker beyond its slots (prefetched) like waiting tasks, because the leader
 * would move them to an idle worker.
 */
static void
add_prefetched(struct demand *demand, const struct worker *worker)
{
	int64_t free = worker->place.load.slots;

	if (worker->live != LIVE_PRESENT || worker->place.load.free >= 0)
		return;
	for (const struct claim *claim = worker->claims; claim; claim = claim->hh.next) {
		const struct task *task = claim->task;

		free -= task->class->round.place.placing.need.slots;
		if (free < 0 && may_start(demand->tree, task->class) && !condition_bound_worker(task))
			add_tasks(demand, task->class, task_kind(task), 1);
	}
}

static void
add_waiting(struct demand *demand, const struct round_line *line, int priority)
{
	const struct class *class = (const struct class *)line->class;
	const int64_t waiting = class_ready(line, priority)->count;

	if (!waiting || !may_start(demand->tree, class))
		return;
	const int64_t room = round_limit_room(&demand->round, &class->round, class->queue->demand.claims);
	const int64_t count = waiting < room ? waiting : room;
	round_use_limits(&demand->round, &class->round, count);
	if (!class->round.place.placing.notification)
		class->queue->demand.claims += count;
	add_tasks(demand, class, round_kind(line, priority), count);
}

void
demand_update(struct tree *tree)
{
	struct arena arena = { 0 };
	struct demand demand = { .tree = tree, .round = { .queues = tree->round.queues, .arena = &arena } };

	limit_fill_round(tree, &demand.round, &arena);
	round_count_limits(&demand.round);
	copy_workers(&demand, &arena);
	for (struct queue *queue = tree->queues; queue; queue = queue->hh.next) {
		queue->demand.claims = queue->round.claims;
		queue->demand.slots = 0;
	}
	for (const struct worker *worker = tree->workers; worker; worker = worker->hh.next)
		add_prefetched(&demand, worker);
	for (int priority = PRIORITY_MAX; priority >= PRIORITY_MIN; priority--)
		for (const struct queue *queue = tree->queues; queue; queue = queue->hh.next)
			for (const struct class *class = queue->classes; class; class = class->hh.next) {
				/* Tasks that need an empty worker come before the ordinary line. */
				for (const struct round_line *line = &class->round.lines[1]; line; line = line->next)
					add_waiting(&demand, line, priority);
				add_waiting(&demand, &class->round.lines[0], priority);
			}
	arena_free(&arena);
}

int64_t
demand_slots(const struct queue *queue)
{
	return (queue->demand.slots + UNIT - 1) / UNIT;
}
