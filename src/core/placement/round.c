/* SPDX-License-Identifier: Apache-2.0 */
/*
 * round.c: the placement round. round.h describes its rules and terms.
 */
#include "core/placement/round.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* The waiting tasks of one fair-share group at the priority that is being placed, as one line per class. */
struct round_group {
	struct round_class *class; /* the class that holds the group's state */
	struct round_line *top;    /* root of a pairing heap, the line with the oldest first task; NULL = empty */
};

struct round_visit {
	struct round_group *groups;
	int count;
};

/*
 * The usage of a named limit: the number of assigned tasks that name it. Each queue has its own names, so that its
 * tasks cannot use up a limit of another. Only the limits that an operator has set are shared by all queues.
 */
struct round_use {
	const char *name;
	const struct round_queue *queue; /* NULL = shared */
	int64_t claims;
	int64_t max; /* the value of limits/<name>; < 0 = each task's own value applies */
};

#define DRAWS 16        /* workers that are sampled for a task before all are scanned */
#define FEW_ELIGIBLE 64 /* up to this many workers, a full scan is as fast as sampling */

/* ---- queues and classes ---- */

void
round_queue_add(struct round *round, struct round_queue *queue)
{
	struct round_queue **at = &round->queues;

	while (*at)
		at = &(*at)->next;
	queue->next = NULL;
	*at = queue;
}

void
round_queue_remove(struct round *round, struct round_queue *queue)
{
	struct round_queue **at = &round->queues;

	assert(!queue->classes && !queue->claims);
	while (*at && *at != queue)
		at = &(*at)->next;
	if (*at)
		*at = queue->next;
	for (int priority = 0; priority <= PRIORITY_MAX; priority++)
		if (round->turn[priority] == queue)
			round->turn[priority] = queue->next;
}

void
round_class_add(struct round_queue *queue, struct round_class *class)
{
	static const struct placing plain = { .need = { .slots = UNIT } };

	assert(!class->claims && !class->known);
	class->queue = queue;
	class->next = queue->classes;
	queue->classes = class;
	class->group = class;
	class->served = queue->served;
	place_class_init(&class->place, queue->name, &plain);
	for (int i = 0; i < 2; i++)
		class->lines[i] = (struct round_line){ .class = class, .suspect = i };
	class->lines[0].next = &class->lines[1];
}

struct place_kind
round_kind(const struct round_line *line, int priority)
{
	return (struct place_kind){ &line->class->place, priority, line->suspect, line->tries ? 0 : line->workload };
}

void
round_line_remove(struct round *round, struct round_line *line)
{
	struct round_line **at = &line->class->lines[1].next;

	while (*at != line)
		at = &(*at)->next;
	*at = line->next;
	for (int i = 0; i < round->reserved_count; i++)
		if (round->reserved[i].line == line)
			round->reserved[i].line = &line->class->lines[0];
}

/*
 * Removes a class from its fair-share group. If the class stores the group's state, another class of the group takes
 * that over.
 */
static void
leave_group(struct round_class *class)
{
	struct round_class *successor = NULL;

	for (struct round_class *other = class->queue->classes; other; other = other->next) {
		if (other == class || other->group != class)
			continue;
		successor = successor ? successor : other;
		other->group = successor;
	}
	if (successor)
		successor->served = class->served;
	class->group = class;
}

void
round_class_remove(struct round_class *class)
{
	struct round_class **at = &class->queue->classes;

	assert(!class->claims);
	leave_group(class);
	while (*at != class)
		at = &(*at)->next;
	*at = class->next;
}

bool
round_class_set_placing(struct round_class *class, const struct placing *placing)
{
	struct place_class place;

	assert(!class->claims);
	if (!place_class_init(&place, class->queue->name, placing))
		return false;
	leave_group(class);
	class->place = place;
	class->known = true;
	class->served = class->queue->served;
	for (struct round_class *other = class->queue->classes; other; other = other->next)
		if (other != class && other->known && !strcmp(other->place.placing.group, placing->group)) {
			class->group = other->group;
			break;
		}
	return true;
}

bool
round_class_open(const struct round_class *class)
{
	const struct placing *placing = &class->place.placing;

	return class->queue->open && (!class->queue->paused || placing->hook) &&
	    (class->queue->has_store || !placing->needs_store);
}

void
round_add_claim(struct round_class *class, int priority, struct place_worker *worker)
{
	place_take(worker, &class->place, priority);
	class->claims++;
	class->queue->claims += !class->place.placing.notification;
}

void
round_remove_claim(struct round_class *class, int priority, struct place_worker *worker)
{
	assert(class->claims > 0 && (class->place.placing.notification || class->queue->claims >= class->claims));
	place_release(worker, &class->place, priority);
	class->claims--;
	class->queue->claims -= !class->place.placing.notification;
}

void
round_add_waiting(struct round *round, struct round_class *class, int priority, int more)
{
	assert(priority >= PRIORITY_MIN && priority <= PRIORITY_MAX);
	class->waiting[priority] += more;
	class->queue->waiting[priority] += more;
	round->waiting[priority] += more;
	assert(class->waiting[priority] >= 0);
	assert(class->waiting[priority] <= class->queue->waiting[priority]);
	assert(class->queue->waiting[priority] <= round->waiting[priority]);
}

/* ---- limits ---- */

static int
find_limit_use(struct round *round, const struct round_queue *queue, const struct limit *limit)
{
	int at = 0;

	while (at < round->use_count &&
	    ((round->uses[at].queue && round->uses[at].queue != queue) ||
		strcmp(round->uses[at].name, limit->name) != 0))
		at++;
	if (at < round->use_count)
		return at;
	if (round->use_count == round->use_room) {
		int room = round->use_room * 2 + 16;
		struct round_use *uses = arena_alloc(round->arena, (size_t)room * sizeof *uses);

		if (round->use_count)
			memcpy(uses, round->uses, (size_t)round->use_count * sizeof *uses);
		round->uses = uses;
		round->use_room = room;
	}
	round->uses[at] = (struct round_use){ .name = limit->name, .queue = queue, .max = -1 };
	for (int i = 0; i < round->limit_count; i++)
		if (!strcmp(round->limits[i].name, limit->name))
			round->uses[at] = (struct round_use){ .name = limit->name, .max = round->limits[i].max };
	round->use_count++;
	return at;
}

bool
round_count_limits(struct round *round)
{
	bool complete = true;

	round->use_count = round->use_room = 0;
	for (struct round_queue *queue = round->queues; queue; queue = queue->next)
		for (struct round_class *class = queue->classes; class; class = class->next) {
			const struct placing *placing = &class->place.placing;

			if (class->unread && class->claims)
				complete = false;
			for (int i = 0; i < placing->limit_count; i++) {
				class->uses[i] = find_limit_use(round, queue, &placing->limits[i]);
				round->uses[class->uses[i]].claims += class->claims;
			}
		}
	return complete;
}

int64_t
round_limit_room(const struct round *round, const struct round_class *class, int64_t queue_claims)
{
	const struct placing *placing = &class->place.placing;
	const int64_t extra = placing->hook ? HOOKS_BEYOND_LIMIT : 0;
	const bool limited = class->queue->limit > 0 && !placing->notification;
	int64_t room = limited ? class->queue->limit + extra - queue_claims : INT64_MAX;

	for (int i = 0; i < placing->limit_count; i++) {
		const struct round_use *use = &round->uses[class->uses[i]];
		const int64_t left = (use->max >= 0 ? use->max : placing->limits[i].max) - use->claims;

		if (left < room)
			room = left;
	}
	return room > 0 ? room : 0;
}

bool
round_within_limits(const struct round *round, const struct round_class *class)
{
	return round_limit_room(round, class, class->queue->claims) > 0;
}

void
round_use_limits(struct round *round, const struct round_class *class, int64_t count)
{
	for (int i = 0; i < class->place.placing.limit_count; i++)
		round->uses[class->uses[i]].claims += count;
}

/* ---- barred and eligible workers ---- */

void
round_count_spread(struct round *round, const struct round_class *class)
{
	if (!class->place.placing.spread_max)
		return;
	for (int i = 0; i < round->worker_count; i++)
		round->workers[i]->of_class = round->count(round->context, class, 0, round->workers[i]);
	place_spread(&class->place, round->workers, round->worker_count);
}

/*
 * Allows a few trial tasks onto workers that are barred because the workload keeps failing there, unless that is proved
 * to be their fault. The others may stay busy for hours, and the tasks rather than the barred workers may be at fault.
 * The number of trial tasks doubles every TRIAL_INTERVAL_MS.
 */
static void
allow_trial_tasks(struct round *round, struct round_line *line)
{
	bool waits = false;

	for (int priority = PRIORITY_MIN; priority <= PRIORITY_MAX; priority++)
		waits |= round->first(round->context, line, priority, &line->first);
	if (line->bar != BAR_GUESSED || !waits) {
		line->tries = 0;
		line->try_ms = 0;
		return;
	}
	if (!line->try_ms) {
		line->tried = 0;
		line->try_ms = round->now_ms + TRIAL_INTERVAL_MS;
	} else if (round->now_ms >= line->try_ms && !line->tries) {
		line->tries = line->tried = line->tried ? 2 * line->tried : 1;
		line->try_ms = round->now_ms + TRIAL_INTERVAL_MS;
	}
	if (line->try_ms > round->now_ms && (!round->again_ms || line->try_ms < round->again_ms))
		round->again_ms = line->try_ms;
}

/* Excludes the workers on which the line's workload keeps failing. busy is as for place_bar(). */
static void
bar_line(struct round *round, struct round_line *line, bool busy)
{
	const struct place_kind kind = { .class = &line->class->place, .workload = line->workload };

	if (!busy)
		line->bar = BAR_NONE;
	if (!line->failing || !line->class->known || line->bar != BAR_NONE)
		return;
	for (int i = 0; i < round->worker_count; i++)
		round->workers[i]->of_class =
		    round->count(round->context, line->class, line->workload, round->workers[i]);
	line->bar = place_bar(&kind, line->class->hash, round->workers, round->worker_count, busy);
	if (busy || line->bar != BAR_NONE)
		allow_trial_tasks(round, line);
}

static void
bar_workers(struct round *round)
{
	for (int i = 0; i < round->worker_count; i++)
		round->workers[i]->barred_count = 0;
	round->again_ms = 0;
	for (int busy = 0; busy < 2; busy++)
		for (struct round_queue *queue = round->queues; queue; queue = queue->next)
			for (struct round_class *class = queue->classes; class; class = class->next)
				for (struct round_line *line = class->lines[1].next; line; line = line->next)
					bar_line(round, line, busy);
}

static void
end_choice(struct round *round)
{
	if (round->chooser)
		choice_end(&round->choice);
	round->chooser = NULL;
}

/*
 * Collects the workers that can take a task of the line, and starts the policy's choice among them. line->stage
 * determines whether the task must start at once or may wait on the worker.
 */
static void
begin_choice(struct round *round, struct round_line *line, int priority)
{
	end_choice(round);
	const struct place_kind kind = round_kind(line, priority);
	const struct placing *placing = &kind.class->placing;
	struct policy_worker **workers = round->offered;
	enum policy policy = placing->policy != POLICY_UNSET ? placing->policy : line->class->queue->policy;
	bool idle = line->stage == LINE_IDLE;
	int count = 0;

	round_count_spread(round, line->class);
	for (int i = 0; i < round->eligible_count && (placing->need.slots <= round->most_free || !idle);) {
		struct place_worker *worker = round->eligible[i];
		int64_t free = worker->load.free;

		/* Check the free slots first: this is cheap, and under load it excludes most workers. */
		if (idle && free > 0 && free < placing->need.slots) {
			i++;
			continue;
		}
		if (worker->closed || place_room(worker, priority, true) <= 0) {
			round->eligible[i] = round->eligible[--round->eligible_count]; /* the worker has become full */
			continue;
		}
		if (place_now(&kind, worker, idle, NULL) == REFUSAL_NONE &&
		    place_allowed(kind.class, worker, NULL) == REFUSAL_NONE)
			workers[count++] = &worker->load;
		i++;
	}
	assert(line->stage != LINE_FULL);
	assert(count <= round->eligible_count);
	choice_begin(&round->choice, policy, workers, count, placing->near, &round->history, round->rng);
	round->chooser = line;
}

/* ---- sampling in large clusters ---- */

/* Returns whether the worker can start the first task of the line at once. */
static bool
can_start_now(const struct round_line *line, const struct place_kind *kind, const struct place_worker *worker)
{
	return (!line->first.avoid || strcmp(worker->load.name, line->first.avoid) != 0) &&
	    place_now(kind, worker, true, NULL) == REFUSAL_NONE &&
	    place_allowed(kind->class, worker, NULL) == REFUSAL_NONE;
}

static bool
is_full(const struct place_worker *worker, int priority)
{
	return worker->closed || place_room(worker, priority, true) <= 0;
}

/*
 * Selects a worker for a randomized policy by drawing a few at random. Each suitable worker is as likely as in a choice
 * among all of them. Returns NULL if too few of the drawn workers can take the task.
 */
static struct place_worker *
draw_worker(struct round *round, const struct round_line *line, const struct place_kind *kind, enum policy policy)
{
	struct place_worker *other = NULL;

	assert(policy == POLICY_RANDOM || policy == POLICY_LEAST_LOADED);
	for (int i = 0; i < DRAWS && round->eligible_count; i++) {
		int at = (int)rng_below(round->rng, (uint64_t)round->eligible_count);
		struct place_worker *worker = round->eligible[at];

		if (is_full(worker, kind->priority)) {
			round->eligible[at] = round->eligible[--round->eligible_count];
		} else if (worker != other && can_start_now(line, kind, worker)) {
			if (other || policy == POLICY_RANDOM) {
				end_choice(round);
				choice_begin(&round->choice, policy, round->offered, 0, "", &round->history,
				    round->rng);
				return other ? (struct place_worker *)policy_less_loaded(&other->load, &worker->load)
					     : worker;
			}
			other = worker;
		}
	}
	return NULL;
}

/*
 * Returns the next worker, in the policy's order, that can take the task, or NULL after DRAWS unsuitable ones. All
 * classes share this order, so unsuitable workers are removed from it only temporarily.
 */
static struct place_worker *
next_worker(struct round *round, const struct round_line *line, const struct place_kind *kind, enum policy policy)
{
	struct policy_worker *aside[DRAWS], *next;
	struct place_worker *found = NULL;
	int count = 0;

	assert(policy_has_order(policy));
	if (round->chooser != &round->shared_line || round->choice.policy != policy) {
		end_choice(round);
		for (int i = 0; i < round->eligible_count; i++)
			round->offered[i] = &round->eligible[i]->load;
		choice_begin(&round->choice, policy, round->offered, round->eligible_count, "", &round->history,
		    round->rng);
		round->chooser = &round->shared_line;
	}
	while (!found && count < DRAWS && (next = choice_next(&round->choice, 0))) {
		struct place_worker *worker = (struct place_worker *)next;

		if (can_start_now(line, kind, worker)) {
			found = worker;
			break;
		}
		choice_drop(&round->choice, next);
		if (!is_full(worker, kind->priority))
			aside[count++] = next;
	}
	while (count)
		choice_restore(&round->choice, aside[--count]);
	return found;
}

/*
 * Tries to find a worker without scanning all of them. A scan at every change of class would take time proportional to
 * tasks times workers. Returns NULL if a full scan is needed, because few workers can take the task or the policy
 * depends on the task.
 */
static struct place_worker *
sample_workers(struct round *round, const struct round_line *line, const struct place_kind *kind)
{
	const struct placing *placing = &kind->class->placing;
	enum policy policy = policy_for(placing->policy != POLICY_UNSET ? placing->policy : line->class->queue->policy,
	    placing->near, line->first.key);

	if (line->stage != LINE_IDLE || placing->spread_max || round->eligible_count <= FEW_ELIGIBLE)
		return NULL;
	if (policy == POLICY_RANDOM || policy == POLICY_LEAST_LOADED)
		return draw_worker(round, line, kind, policy);
	return policy_has_order(policy) ? next_worker(round, line, kind, policy) : NULL;
}

/* ---- worker selection ---- */

/*
 * Returns chosen, unless the task should avoid that worker. Then returns the other worker with the most free slots, if
 * there is one.
 */
static struct policy_worker *
find_alternative(const struct choice *choice, struct policy_worker *chosen, const char *avoid)
{
	struct policy_worker *best = NULL;

	if (!avoid || strcmp(chosen->name, avoid) != 0)
		return chosen;
	for (int i = 0; i < choice->count; i++) {
		struct policy_worker *worker = choice->workers[i];

		if (strcmp(worker->name, avoid) != 0 && (!best || worker->free > best->free))
			best = worker;
	}
	return best ? best : chosen;
}

/*
 * Returns the worker for the first task of the line, or NULL if it fits nowhere now. Idle slots are filled first; after
 * that, tasks that allow it are prefetched onto busy workers.
 */
static struct place_worker *
find_worker(struct round *round, struct round_line *line, int priority)
{
	const struct place_kind kind = round_kind(line, priority);

	assert(line->class->known && line->class->waiting[priority] > 0);
	if (round->chooser != line) {
		struct place_worker *worker = sample_workers(round, line, &kind);

		if (worker)
			return worker;
		begin_choice(round, line, priority);
	}
	while (line->stage != LINE_FULL) {
		struct policy_worker *chosen = choice_next(&round->choice, line->first.key);

		chosen = chosen ? find_alternative(&round->choice, chosen, line->first.avoid) : NULL;
		if (!chosen) {
			line->stage = line->stage == LINE_IDLE && !line->suspect && place_may_prefetch(kind.class)
			    ? LINE_PREFETCH
			    : LINE_FULL;
			if (line->stage == LINE_PREFETCH)
				begin_choice(round, line, priority);
		} else if (place_now(&kind, (struct place_worker *)chosen, line->stage == LINE_IDLE, NULL) ==
		    REFUSAL_NONE) {
			return (struct place_worker *)chosen;
		} else {
			/* the worker has received other tasks since the choice began */
			choice_drop(&round->choice, chosen);
		}
	}
	return NULL;
}

/* ---- lines of a queue at one priority ---- */

static bool
arrived_before(const struct round_line *a, const struct round_line *b)
{
	return a->first.seg != b->first.seg ? a->first.seg < b->first.seg : a->first.seq < b->first.seq;
}

static struct round_line *
merge_heaps(struct round_line *a, struct round_line *b)
{
	if (!a || !b)
		return a ? a : b;
	if (arrived_before(b, a)) {
		struct round_line *later = a;

		a = b;
		b = later;
	}
	b->sibling = a->child;
	a->child = b;
	return a;
}

static void
add_line(struct round_group *group, struct round_line *line)
{
	line->child = line->sibling = NULL;
	group->top = merge_heaps(group->top, line);
}

/* Removes the root of the group's pairing heap, by the standard two-pass merge of its children. */
static void
drop_first(struct round_group *group)
{
	struct round_line *left = group->top->child, *pairs = NULL;

	assert(group->top);
	while (left) {
		struct round_line *a = left, *b = left->sibling;

		left = b ? b->sibling : NULL;
		a->sibling = NULL;
		if (b)
			b->sibling = NULL;
		a = merge_heaps(a, b);
		a->sibling = pairs;
		pairs = a;
	}
	group->top = NULL;
	while (pairs) {
		struct round_line *next = pairs->sibling;

		pairs->sibling = NULL;
		group->top = merge_heaps(group->top, pairs);
		pairs = next;
	}
}

static struct round_group *
group_of(struct round_visit *visit, struct round_class *class)
{
	struct round_class *first = class->group;

	if (first->visit)
		return first->visit;
	first->visit = &visit->groups[visit->count++];
	*first->visit = (struct round_group){ .class = first };
	if (first->served < class->queue->served)
		first->served = class->queue->served;
	return first->visit;
}

static void
begin_visit(struct round *round, struct round_queue *queue, int priority)
{
	struct round_visit *visit = arena_alloc(round->arena, sizeof *visit);
	size_t classes = 0;

	assert(queue->open && queue->waiting[priority] > 0);
	for (struct round_class *class = queue->classes; class; class = class->next) {
		classes += class->known && class->waiting[priority] && round_class_open(class);
		class->visit = NULL;
	}
	if (!classes)
		return;
	visit->groups = arena_alloc(round->arena, classes * sizeof *visit->groups);
	for (struct round_class *class = queue->classes; class; class = class->next)
		for (struct round_line *line = class->lines;
		     line && class->known && class->waiting[priority] && round_class_open(class); line = line->next) {
			line->stage = LINE_IDLE;
			if (round->first(round->context, line, priority, &line->first))
				add_line(group_of(visit, class), line);
		}
	queue->visit = visit;
}

/* Returns the group that has been given the fewest slots. Ties go to the group with the oldest first task. */
static struct round_group *
next_group(const struct round_visit *visit)
{
	struct round_group *best = NULL;

	for (int i = 0; i < visit->count; i++) {
		struct round_group *group = &visit->groups[i];

		if (group->top &&
		    (!best || group->class->served < best->class->served ||
			(group->class->served == best->class->served && arrived_before(group->top, best->top))))
			best = group;
	}
	return best;
}

/* ---- deficit round robin between queues ---- */

static void
assign_task(struct round *round, struct round_group *group, int priority, struct place_worker *worker)
{
	struct round_line *line = group->top;
	struct round_class *class = line->class;
	int64_t slots = class->place.placing.need.slots;

	assert(round_class_open(class) && round_within_limits(round, class));
	assert(class->queue->deficit[priority] >= slots);
	assert(!worker->lost && !worker->draining && !worker->unhealthy && !worker->closed);
	assert(!line->suspect || !worker->claims); /* a suspect runs alone */
	class->queue->deficit[priority] -= slots;
	class->queue->served = group->class->served;
	group->class->served += slots;
	round_use_limits(round, class, 1);
	if (line->tries)
		line->tries--;
	else if (line->bar != BAR_NONE)
		line->try_ms = 0; /* the other workers take the tasks, so no trial is needed */
	round->assign(round->context, line, priority, worker);
	worker->alone |= line->suspect;
	choice_record_assignment(&round->choice, &worker->load);
	if (class->place.placing.spread_max)
		place_spread_one(worker);
	drop_first(group);
	if (round->first(round->context, line, priority, &line->first))
		add_line(group, line);
}

static bool
may_assign(const struct round *round)
{
	return !round->most || round->given < round->most;
}

/*
 * Assigns tasks of the queue for one turn of the deficit round robin. Returns true if the queue has used up its credit
 * of slots (deficit), and false if nothing more can be assigned from it in this round.
 */
static bool
serve_queue(struct round *round, struct round_queue *queue, int priority)
{
	struct round_group *group;
	bool granted = false;

	assert(queue->visit);
	while (may_assign(round) && (group = next_group(queue->visit))) {
		struct round_class *class = group->top->class;
		struct place_worker *worker =
		    round_within_limits(round, class) ? find_worker(round, group->top, priority) : NULL;

		if (!worker) {
			drop_first(group);
			continue;
		}
		if (queue->deficit[priority] < class->place.placing.need.slots && !granted) {
			queue->deficit[priority] += (int64_t)queue->weight * UNIT;
			granted = true;
		}
		if (queue->deficit[priority] < class->place.placing.need.slots) {
			round->turn[priority] = queue->next;
			return true;
		}
		assign_task(round, group, priority, worker);
		/* Record which queue continues in the next round, in case the workers are full now. */
		round->turn[priority] =
		    queue->deficit[priority] >= class->place.placing.need.slots ? queue : queue->next;
		round->given++;
	}
	if (!queue->waiting[priority])
		queue->deficit[priority] = 0; /* a queue without waiting tasks does not accumulate credit */
	return false;
}

static void
place_priority(struct round *round, int priority)
{
	struct round_queue *queue;
	int active = 0;

	assert(round->waiting[priority] > 0 && round->eligible_count > 0);
	for (queue = round->queues; queue; queue = queue->next) {
		queue->visit = NULL;
		if (queue->open && queue->waiting[priority])
			begin_visit(round, queue, priority);
		active += queue->visit != NULL;
	}
	for (queue = round->turn[priority]; active; queue = queue->next) {
		if (!queue)
			queue = round->queues;
		if (!queue->visit || serve_queue(round, queue, priority))
			continue;
		queue->visit = NULL;
		active--;
	}
	end_choice(round);
}

/* ---- reservations ---- */

/* A line whose first waiting task needs a worker to be reserved for it. */
struct starving {
	struct round_line *line;
	const struct place_worker *previous; /* the worker reserved for the line in the previous round, or NULL */
	int priority;
	bool preempting; /* tasks on that worker are being preempted for this task */
	bool kept;       /* the previous reservation was for the same task */
	struct round_task first;
};

struct reservation {
	struct round_reserved previous[RESERVED_MAX]; /* the reservations of the previous round */
	int previous_count;
	struct starving *list;
	int count, room;
	bool several_queues; /* the lines in list belong to more than one queue */
	int idling;          /* number of workers on which slots are kept idle */
	bool suspect;        /* a worker is already being emptied for a task that must run alone */
};

/*
 * Returns whether the line needs no reservation, because its tasks are small enough for any slot that becomes free, and
 * only some of the workers are ever reserved. That does not hold if just one worker matches, which may be reserved for
 * others again and again, unless the class already has assigned tasks.
 */
static bool
gets_next_free_slot(const struct round *round, const struct round_line *line)
{
	int matching = 0;

	if (line->suspect || !place_may_prefetch(&line->class->place))
		return false;
	for (int i = 0; i < round->worker_count && matching < 2; i++)
		matching += !round->workers[i]->lost && !round->workers[i]->draining && !round->workers[i]->unhealthy &&
		    place_match(&line->class->place, round->workers[i], NULL) == REFUSAL_NONE;
	return matching > 1 || line->class->claims;
}

static bool
is_starving(const struct round *round, const struct reservation *reservations, struct round_line *line, int priority,
    struct starving *starving)
{
	const struct round_task *first = &starving->first;

	*starving = (struct starving){ .line = line, .priority = priority };
	if (gets_next_free_slot(round, line) || !round_within_limits(round, line->class) ||
	    !round->first(round->context, line, priority, &starving->first))
		return false;
	for (int i = 0; i < reservations->previous_count; i++)
		if (reservations->previous[i].line == line) {
			starving->previous = reservations->previous[i].worker;
			starving->kept =
			    reservations->previous[i].seg == first->seg && reservations->previous[i].seq == first->seq;
			starving->preempting = reservations->previous[i].preempting && starving->kept;
		}
	return line->suspect || starving->preempting || round->now_ms - first->since_ms >= RESERVE_AFTER_MS;
}

/*
 * Returns whether the task gets its reservation ahead of others: it must run alone, or tasks are being preempted for
 * it. Other tasks must not take the capacity that is being freed for it.
 */
static bool
comes_first(const struct starving *one)
{
	return one->line->suspect || one->preempting;
}

/*
 * Returns whether the class needs at most one slot and no resources, and has assigned tasks. Such a class is not
 * starving, so it yields to a class of larger tasks even if its own have waited longer.
 */
static bool
makes_progress(const struct round_class *class)
{
	return class->claims && class->place.placing.need.slots <= UNIT && !class->place.placing.need.resources.count;
}

/*
 * Orders the lines that need a reservation by precedence. The last criterion is the waiting time, so that no task is
 * overtaken forever.
 */
static int
compare_by_wait(const void *a, const void *b)
{
	const struct starving *one = a, *other = b;

	if (one->priority != other->priority)
		return one->priority > other->priority ? -1 : 1;
	if (comes_first(one) != comes_first(other))
		return comes_first(one) ? -1 : 1;
	if (makes_progress(one->line->class) != makes_progress(other->line->class))
		return makes_progress(one->line->class) ? 1 : -1;
	if (one->kept != other->kept)
		return one->kept ? -1 : 1;
	return one->first.since_ms < other->first.since_ms ? -1 : one->first.since_ms > other->first.since_ms;
}

static void
add_starving(struct round *round, struct reservation *reservations, const struct starving *one)
{
	if (reservations->count == reservations->room) {
		int room = reservations->room * 2 + 16;
		struct starving *list = arena_alloc(round->arena, (size_t)room * sizeof *list);

		if (reservations->count)
			memcpy(list, reservations->list, (size_t)reservations->count * sizeof *list);
		reservations->list = list;
		reservations->room = room;
	}
	reservations->list[reservations->count++] = *one;
	reservations->several_queues |= one->line->class->queue != reservations->list[0].line->class->queue;
}

static void
find_starving(struct round *round, struct reservation *reservations)
{
	struct starving one;

	for (int priority = PRIORITY_MAX; priority >= PRIORITY_MIN; priority--)
		for (struct round_queue *queue = round->waiting[priority] ? round->queues : NULL; queue;
		     queue = queue->next)
			for (struct round_class *class = queue->classes; class; class = class->next)
				for (struct round_line *line = class->lines;
				     line && class->known && class->waiting[priority] && round_class_open(class);
				     line = line->next)
					if (is_starving(round, reservations, line, priority, &one))
						add_starving(round, reservations, &one);
	if (reservations->count)
		qsort(reservations->list, (size_t)reservations->count, sizeof *reservations->list, compare_by_wait);
}

/* How soon a worker is likely to have capacity for a task, from worst to best. */
enum outlook {
	OUTLOOK_RESOURCES, /* a named resource is in use, possibly for hours */
	OUTLOOK_SLOTS,     /* only slots are missing, which become free sooner */
	OUTLOOK_NOW,
};

static enum outlook
compute_outlook(const struct round_line *line, const struct place_worker *worker)
{
	const struct need *need = &line->class->place.placing.need;

	if (line->suspect)
		return worker->claims ? OUTLOOK_SLOTS : OUTLOOK_NOW;
	if (place_missing_resource(&line->class->place, worker))
		return OUTLOOK_RESOURCES;
	return worker->load.free < need->slots ? OUTLOOK_SLOTS : OUTLOOK_NOW;
}

/*
 * Returns whether worker "one" is better to reserve than "other". If both are expected to have capacity equally soon
 * (enum outlook), "previous", the worker reserved in the previous round, wins; otherwise each round could start over
 * with another worker.
 */
static bool
frees_up_sooner(const struct round_line *line, const struct place_worker *one, const struct place_worker *other,
    const struct place_worker *was)
{
	enum outlook a = compute_outlook(line, one), b = compute_outlook(line, other);

	if (a != b || one == was || other == was)
		return a != b ? a > b : one == was;
	return line->suspect ? one->claims < other->claims : one->load.free > other->load.free;
}

static struct place_worker *
choose_reserved_worker(struct round *round, const struct starving *one)
{
	const struct round_line *line = one->line;
	const struct placing *placing = &line->class->place.placing;
	const struct place_kind kind = round_kind(line, one->priority);
	struct place_worker *best = NULL;

	round_count_spread(round, line->class);
	for (int i = 0; i < round->worker_count; i++) {
		struct place_worker *worker = round->workers[i];
		const bool unavailable =
		    worker->lost || worker->draining || worker->unhealthy || worker->alone || worker->reserved;
		const bool at_spread_limit = placing->spread_max && worker->spread_count >= placing->spread_max;

		if (unavailable || at_spread_limit || place_barred(worker, &kind))
			continue;
		/* place_match() is slow, so call it only for a worker that would be an improvement. */
		if ((best && worker != one->previous && !frees_up_sooner(line, worker, best, one->previous)) ||
		    place_match(&line->class->place, worker, NULL) != REFUSAL_NONE)
			continue;
		if (worker == one->previous && one->preempting)
			return worker;
		if (!best || frees_up_sooner(line, worker, best, one->previous))
			best = worker;
	}
	return best;
}

static void
reserve_one(struct round *round, struct reservation *reservations, const struct starving *one)
{
	struct round_line *line = one->line;
	const struct need *need = &line->class->place.placing.need;

	assert(round->reserved_count < RESERVED_MAX);
	for (int i = 0; i < round->reserved_count; i++)
		if (round->reserved[i].line == line)
			return; /* the line already has a reservation at a higher priority */
	struct place_worker *worker =
	    line->suspect && reservations->suspect ? NULL : choose_reserved_worker(round, one);
	if (!worker)
		return;
	/* A reservation of one slot leaves nothing idle, because the task starts as soon as that slot is free. */
	const bool idles = line->suspect || need->slots > UNIT;
	const bool enough =
	    idles && reservations->idling && reservations->idling >= round->worker_count / RESERVED_PART;
	/* Do not reserve slots while the task waits for a resource, as they could stay idle indefinitely. */
	const bool slots = comes_first(one) || (!enough && compute_outlook(line, worker) != OUTLOOK_RESOURCES);
	if (!slots && !need->resources.count)
		return;
	assert(!worker->reserved && !worker->alone);
	worker->reserved = true;
	worker->reserved_suspect = line->suspect;
	worker->reserved_for = line->suspect ? NULL : &line->class->place;
	worker->reserved_need = *need;
	if (!slots)
		worker->reserved_need.slots = 0;
	worker->reserved_priority = one->priority;
	reservations->idling += idles && slots;
	reservations->suspect |= line->suspect;
	round->reserved[round->reserved_count++] = (struct round_reserved){ .line = line,
		.priority = one->priority,
		.worker = worker,
		.preempting = one->preempting,
		.seg = one->first.seg,
		.seq = one->first.seq };
}

void
round_reserve(struct round *round, struct round_line *line, int priority, struct place_worker *worker)
{
	struct round_task first;
	int at = 0;

	assert(line->class->known);
	assert(round->reserved_count <= RESERVED_MAX);
	if (!round->first(round->context, line, priority, &first))
		return;
	while (at < round->reserved_count && round->reserved[at].line != line)
		at++;
	if (at == RESERVED_MAX)
		at--;
	else if (at == round->reserved_count)
		round->reserved_count++;
	round->reserved[at] = (struct round_reserved){ .line = line,
		.priority = priority,
		.worker = worker,
		.preempting = true,
		.seg = first.seg,
		.seq = first.seq };
}

/*
 * Returns whether the queue of a starving line has its share of the reservations. One queue may have all of them only
 * while no other queue needs any.
 */
static bool
has_share_reserved(const struct round *round, const struct reservation *reservations, const struct starving *one)
{
	const struct round_queue *queue = one->line->class->queue;
	int count = 0;

	for (int i = 0; i < round->reserved_count; i++)
		count += round->reserved[i].line->class->queue == queue;
	return reservations->several_queues && count >= RESERVED_MAX / 2 && !comes_first(one);
}

static void
reserve_workers(struct round *round)
{
	struct reservation reservations = { .previous_count = round->reserved_count };

	memcpy(reservations.previous, round->reserved, sizeof reservations.previous);
	round->reserved_count = 0;
	for (int i = 0; reservations.previous_count && i < round->worker_count; i++)
		round->workers[i]->reserved = false;
	find_starving(round, &reservations);
	for (int i = 0; i < reservations.count && round->reserved_count < RESERVED_MAX; i++)
		if (!has_share_reserved(round, &reservations, &reservations.list[i]))
			reserve_one(round, &reservations, &reservations.list[i]);
}

/* ---- tasks bound to one worker ---- */

/*
 * Sets capacity aside for a task that must go to one particular worker and cannot start yet; the capacity counts as
 * taken until round_unbook(). If the task must run alone, the worker must become empty, so it gets no other tasks.
 */
static void
book_slots(struct round *round, struct round_bound *bound)
{
	assert(!bound->booked);
	if (!bound->assigned_elsewhere && !round_within_limits(round, bound->class))
		return;
	if (bound->suspect) {
		bound->worker->alone = true;
		return;
	}
	place_take(bound->worker, &bound->class->place, bound->priority);
	bound->booked = true;
}

static int
place_bound(struct round *round)
{
	int given = 0;

	for (int i = 0; i < round->bound_count; i++) {
		struct round_bound *bound = &round->bound[i];
		struct place_worker *worker = bound->worker;
		const struct place_kind kind = { &bound->class->place, bound->priority, bound->suspect, 0 };

		assert(bound->class->known && round_class_open(bound->class));
		bound->booked = false;
		worker->reserved = false; /* reserve_workers() decides again afterwards */
		round_count_spread(round, bound->class);
		if (worker->lost || (worker->draining && !bound->drains) || worker->unhealthy ||
		    place_match(kind.class, worker, NULL) != REFUSAL_NONE)
			continue;
		bool room = place_now(&kind, worker, false, NULL) == REFUSAL_NONE;
		room = room && (bound->assigned_elsewhere || round_within_limits(round, bound->class));
		if (room)
			round->assign_bound(round->context, bound);
		if (!room || bound->assigned_elsewhere) {
			book_slots(round, bound);
			continue;
		}
		round_use_limits(round, bound->class, 1);
		worker->alone |= bound->suspect;
		given++;
	}
	return given;
}

void
round_unbook(struct round *round)
{
	for (int i = 0; i < round->bound_count; i++)
		if (round->bound[i].booked)
			place_release(round->bound[i].worker, &round->bound[i].class->place, round->bound[i].priority);
	round->bound_count = 0;
}

/* ---- notifications ---- */

/*
 * Returns the worker with the fewest notifications of the queue, or NULL if none can take another. The worker on which
 * the last delivery failed comes last. The order otherwise changes with each round, because a worker may be unable to
 * send mail.
 */
static struct place_worker *
choose_notifier(struct round *round, const struct round_line *line, int priority)
{
	const struct place_kind kind = round_kind(line, priority);
	struct place_worker *best = NULL;
	int least = 0;

	for (int i = 0; i < round->worker_count; i++) {
		struct place_worker *worker =
		    round->workers[(round->round + (unsigned)i) % (unsigned)round->worker_count];

		if (worker->closed || place_refusal(&kind, worker, false, NULL) != REFUSAL_NO_SLOT || worker->alone)
			continue;
		int load = line->class->claims ? round->count(round->context, line->class, 0, worker) : 0;

		if (load >= NOTIFICATIONS_PER_WORKER)
			continue;
		if (line->first.avoid && strcmp(line->first.avoid, worker->load.name) == 0)
			load += NOTIFICATIONS_PER_WORKER;
		if (!best || load < least) {
			best = worker;
			least = load;
		}
	}
	return best;
}

/* Assigns the notifications of a queue regardless of slots, reservations and the queue's limit. */
static void
place_notifications(struct round *round, struct round_class *class)
{
	struct place_worker *worker;

	for (struct round_line *line = class->lines; line; line = line->next)
		for (int priority = PRIORITY_MAX; priority >= PRIORITY_MIN && !line->suspect; priority--)
			while (may_assign(round) && round->first(round->context, line, priority, &line->first) &&
			    (worker = choose_notifier(round, line, priority))) {
				round->assign(round->context, line, priority, worker);
				round->given++;
			}
}

/* ---- the round ---- */

/*
 * Collects the workers that have capacity at this priority, and returns their number. Lower priorities never have more
 * capacity.
 */
static int
find_eligible(struct round *round, int priority)
{
	round->eligible_count = 0;
	round->most_free = 0;
	for (int i = 0; i < round->worker_count; i++) {
		struct place_worker *worker = round->workers[i];

		if (worker->lost || worker->draining || worker->unhealthy || worker->closed ||
		    place_room(worker, priority, true) <= 0)
			continue;
		round->eligible[round->eligible_count++] = worker;
		if (worker->load.free > round->most_free)
			round->most_free = worker->load.free;
	}
	return round->eligible_count;
}

int
round_place(struct round *round, struct arena *arena)
{
	assert(round->first && round->assign);
	assert(round->assign_bound || !round->bound_count);
	assert(!round->chooser);
	round->arena = arena;
	round->eligible = arena_alloc(round->arena, ((size_t)round->worker_count + 1) * sizeof *round->eligible);
	round->offered = arena_alloc(round->arena, ((size_t)round->worker_count + 1) * sizeof *round->offered);
	if (!round_count_limits(round))
		return 0;
	round->round++;
	bar_workers(round);
	round->given = place_bound(round);
	for (struct round_queue *queue = round->queues; queue; queue = queue->next)
		for (struct round_class *class = queue->classes; class; class = class->next)
			if (class->place.placing.notification && round_class_open(class))
				place_notifications(round, class);
	reserve_workers(round);
	for (int priority = PRIORITY_MAX; priority >= PRIORITY_MIN && may_assign(round); priority--) {
		if (!round->waiting[priority])
			continue;
		if (!find_eligible(round, priority))
			break;
		place_priority(round, priority);
	}
	return round->given;
}
