/* SPDX-License-Identifier: Apache-2.0 */
/*
 * preempt.c: preempts running tasks. preempt.h describes the rules.
 */
#include <stdlib.h>

#include "core/leader/leader.h"
#include "core/placement/kept_place.h"
#include "core/placement/preempting.h"
#include "core/placement/reservation.h"
#include "core/placement/share.h"
#include "core/tree/claim.h"
#include "core/tree/class.h"
#include "core/tree/match.h"
#include "core/tree/task.h"
#include "core/tree/worker.h"

#define CHECK_INTERVAL_MS 5000 /* the interval between checks while preemptible tasks are running */
/* Each order is a transaction, so a check ends after this many, and the next one follows after BURST_INTERVAL_MS. */
#define ORDERS_MAX 200
#define BURST_INTERVAL_MS 200

/* The overdue tasks of one line and priority. */
struct demand {
	struct round_line *line;
	struct place_kind kind;
	struct round_task first;
	int count; /* those that have not been booked yet */
};

struct claims {
	struct claim **list;
	int count;
};

/* Whether a worker is to be reserved for the tasks that are booked on it. */
enum hold {
	HOLD_NONE,
	HOLD_OPTIONAL, /* it keeps younger tasks of the same priority from taking the room */
	HOLD_SHARED,   /* none, because several lines wait for victims there, and one would delay the others */
	HOLD_REQUIRED,
};

struct future_worker {
	struct worker *worker;
	struct place_worker place; /* without the victims, and with the booked tasks */
	struct claims victims;
	int spent;                 /* the first victims, one for each booked task, whose room those tasks count on */
	struct claims preemptible; /* the claims that could become victims, least urgent first */
	enum hold hold;
	const struct demand *holder;
	bool holds_for_several; /* another line relies on the required hold too */
};

struct booking {
	const struct demand *demand;
	struct future_worker *future;
};

/* All memory is in the arena of the plan. */
struct forecast {
	struct dispatcher *d;
	struct round *round;
	struct arena *arena;
	struct demand *demands;
	int demand_count, demand_room;
	struct future_worker *workers; /* in the order of round->workers */
	struct booking *bookings;
	int booking_count, booking_room;
	const struct future_worker *held[RESERVED_MAX]; /* the workers with HOLD_REQUIRED */
	int held_count, orders;
	bool several_queues; /* more than one queue may need reservations */
};

/* ---- the overdue tasks and the workers ---- */

static void
add_demand(struct forecast *forecast, struct round_line *line, int priority)
{
	const struct heap *heap = class_ready(line, priority);
	struct demand demand = { .line = line, .kind = round_kind(line, priority) };

	for (uint32_t i = 0; i < heap->count && i < PREEMPT_TASKS_MAX; i++) {
		const struct task *task = heap->items[i];

		demand.count += forecast->d->now_ms - task->seen_ms >= PREEMPT_AFTER_MS;
	}
	if (!demand.count || line->suspect)
		return;
	demand.first = task_for_round(heap_first(heap));
	forecast->demands = arena_reserve(forecast->arena, forecast->demands, forecast->demand_count,
	    &forecast->demand_room, sizeof *forecast->demands);
	forecast->demands[forecast->demand_count++] = demand;
}

static void
find_demands(struct forecast *forecast, int priority)
{
	for (const struct round_queue *queue = forecast->round->queues; queue; queue = queue->next)
		for (struct round_class *class = queue->classes; class; class = class->next)
			for (struct round_line *line = class->lines; line && class->competes; line = line->next)
				add_demand(forecast, line, priority);
}

static bool
is_due_to_reserve(const struct forecast *forecast, const struct round_line *line)
{
	for (int priority = PRIORITY_MIN; priority <= PRIORITY_MAX; priority++) {
		const struct task *first = heap_first(class_ready(line, priority));

		if (first && forecast->d->now_ms - first->seen_ms >= RESERVE_AFTER_MS)
			return !reservation_is_needless(forecast->round, line);
	}
	return false;
}

static bool
may_need_reservation(const struct forecast *forecast, const struct round_queue *queue)
{
	for (int i = 0; i < forecast->demand_count; i++)
		if (forecast->demands[i].line->class->queue == queue)
			return true;
	for (const struct round_class *class = queue->classes; class; class = class->next)
		for (const struct round_line *line = class->lines; line && class->competes; line = line->next)
			if (is_due_to_reserve(forecast, line))
				return true;
	return false;
}

static bool
several_queues_may_reserve(const struct forecast *forecast)
{
	int count = 0;

	for (const struct round_queue *queue = forecast->round->queues; queue && count < 2; queue = queue->next)
		count += may_need_reservation(forecast, queue);
	return count > 1;
}

static void
take_claim(struct place_worker *place, const struct claim *claim)
{
	place_take(place, &claim->task->class->round.place, claim->task->priority);
}

static void
release_claim(struct place_worker *place, const struct claim *claim)
{
	place_release(place, &claim->task->class->round.place, claim->task->priority);
}

static void
add_victim(struct future_worker *future, struct claim *claim)
{
	future->victims.list[future->victims.count++] = claim;
	release_claim(&future->place, claim);
}

static struct claims
allocate_claims(struct arena *arena, const struct worker *worker)
{
	return (struct claims){ .list = arena_alloc(arena, (worker->unresolved + 1) * sizeof(struct claim *)) };
}

static void
foresee_worker(const struct forecast *forecast, struct worker *worker, struct future_worker *future)
{
	const bool takes_orders = worker->live == LIVE_PRESENT && !worker->unsettled;
	const struct round_preempting *previous = preempting_find(forecast->round, &worker->place);

	future->worker = worker;
	future->place = worker->place;
	/*
	 * A transaction in flight closes a worker only for a moment. The room of one that refuses tasks does not count.
	 */
	future->place.closed = worker->gone || !worker->reported || worker->not_before_ms > forecast->d->now_ms;
	future->victims = allocate_claims(forecast->arena, worker);
	future->preemptible = allocate_claims(forecast->arena, worker);
	for (struct claim *claim = worker->claims; claim; claim = claim->hh.next) {
		if (!claim_is_preemptible(claim))
			continue;
		if (claim->orders & 1 << VERB_REQUEUE)
			add_victim(future, claim);
		else if (takes_orders && !(claim->orders & (1 << VERB_RELEASE | 1 << VERB_KILL)))
			future->preemptible.list[future->preemptible.count++] = claim;
	}
	qsort(future->preemptible.list, (size_t)future->preemptible.count, sizeof(struct claim *),
	    claim_compare_urgency);
	/* A pinned task gets its room first, unless its queue limits priorities. */
	for (const struct round_bound *bound = worker->place.booked; bound; bound = bound->next_booked)
		if (bound->limited)
			place_release(&future->place, &bound->class->place, bound->priority);
	/* This check decides anew about the reservations of the previous one. */
	if (previous && worker->place.reserved_priority <= previous->priority)
		future->place.reserved = false;
}

/* ---- room ---- */

static bool
fits(const struct demand *demand, const struct place_worker *place)
{
	return place_fits(demand->kind.class, place) && place_refusal(&demand->kind, place, true, NULL) == REFUSAL_NONE;
}

/* Returns the worker without a reservation that would give way if tasks were preempted there for the demand. */
static struct place_worker
override_reservation(const struct demand *demand, struct place_worker place)
{
	place.reserved &= place.reserved_priority > demand->kind.priority;
	return place;
}

static bool
has_room(const struct demand *demand, const struct future_worker *future)
{
	if (!future->victims.count || !future->place.reserved)
		return fits(demand, &future->place);
	const struct place_worker place = override_reservation(demand, future->place);

	return fits(demand, &place);
}

static struct claims
list_unspent_victims(const struct future_worker *future)
{
	return (struct claims){ future->victims.list + future->spent, future->victims.count - future->spent };
}

/* Returns whether the task is narrow, and needs at most one of these victims once the booked tasks have started. */
static bool
needs_no_reservation(const struct demand *demand, const struct future_worker *future, struct claims victims)
{
	if (demand->kind.class->placing.need.slots > UNIT)
		return false;
	struct place_worker before = future->place;

	for (int i = future->spent; i < future->victims.count; i++)
		take_claim(&before, future->victims.list[i]);
	for (int i = 0; i < victims.count; i++) {
		struct place_worker place = before;

		release_claim(&place, victims.list[i]);
		if (fits(demand, &place))
			return true;
	}
	return fits(demand, &before);
}

static bool
can_require_hold(const struct forecast *forecast, const struct demand *demand, const struct future_worker *future)
{
	int own = 0;

	if (future->hold == HOLD_REQUIRED)
		return true;
	for (int i = 0; i < forecast->held_count; i++)
		own += forecast->held[i]->holder->line->class->queue == demand->line->class->queue;
	return forecast->held_count < RESERVED_MAX && (!forecast->several_queues || own < RESERVED_MAX / 2);
}

/* Like round_count_spread(), including the booked tasks. */
static void
count_spread(const struct forecast *forecast, const struct round_class *class)
{
	const struct arena_mark mark = arena_mark(forecast->arena);
	const int count = forecast->round->worker_count;
	struct place_worker **places = arena_alloc(forecast->arena, (size_t)count * sizeof *places);

	for (int i = 0; i < count; i++) {
		places[i] = &forecast->workers[i].place;
		places[i]->of_class = match_count(NULL, class, 0, &forecast->workers[i].worker->place);
	}
	for (int i = 0; i < forecast->booking_count; i++)
		forecast->bookings[i].future->place.of_class += forecast->bookings[i].demand->line->class == class;
	place_spread(&class->place, places, count);
	arena_release(forecast->arena, mark);
}

/* ---- victims ---- */

/*
 * Returns the claims that must be preempted on the worker for one task, or none if that would not help. It takes the
 * lowest priority first and, within that, the most recently assigned.
 */
static struct claims
choose_victims(struct arena *arena, const struct demand *demand, const struct future_worker *future)
{
	struct place_worker place = override_reservation(demand, future->place);
	struct claims victims = allocate_claims(arena, future->worker);
	struct claim **candidates = future->preemptible.list;
	int count = 0;

	while (!fits(demand, &place)) {
		if (count == future->preemptible.count || candidates[count]->task->priority >= demand->kind.priority)
			return victims;
		release_claim(&place, candidates[count++]);
	}
	/* Spare the tasks that need not be stopped after all, beginning with the most urgent. */
	while (count-- > 0) {
		take_claim(&place, candidates[count]);
		if (fits(demand, &place))
			continue;
		release_claim(&place, candidates[count]);
		victims.list[victims.count++] = candidates[count];
	}
	return victims;
}

/* Returns how many victims a task needs on the worker, or 0 if it cannot get room there. */
static int
count_victims(const struct forecast *forecast, const struct demand *demand, const struct future_worker *future)
{
	if (!future->preemptible.count || future->preemptible.list[0]->task->priority >= demand->kind.priority ||
	    place_match(demand->kind.class, &future->place, NULL) != REFUSAL_NONE)
		return 0;
	const struct arena_mark mark = arena_mark(forecast->arena);
	const struct claims victims = choose_victims(forecast->arena, demand, future);
	const bool keeps_room =
	    can_require_hold(forecast, demand, future) || needs_no_reservation(demand, future, victims);

	arena_release(forecast->arena, mark);
	return keeps_room ? victims.count : 0;
}

/* Returns the worker that would lose the fewest tasks, among those that are held for another line or are not. */
static struct future_worker *
find_cheapest_worker(const struct forecast *forecast, const struct demand *demand, bool held_for_other)
{
	struct future_worker *best = NULL;
	int fewest = 0;

	for (int i = 0; i < forecast->round->worker_count && fewest != 1; i++) {
		struct future_worker *future = &forecast->workers[i];

		if (held_for_other != (future->hold == HOLD_REQUIRED && future->holder != demand))
			continue;
		const int count = count_victims(forecast, demand, future);

		if (count && (!best || count < fewest)) {
			best = future;
			fewest = count;
		}
	}
	return best;
}

static void
stop_victims(struct forecast *forecast, const struct demand *demand, struct future_worker *future)
{
	const struct claims victims = choose_victims(forecast->arena, demand, future);
	struct claims *preemptible = &future->preemptible;
	int remaining = 0;

	plan_note(forecast->d->plan, NOTICE,
	    "worker %s: preempting %d tasks for a long-waiting task of priority %d in queue %s", future->worker->name,
	    victims.count, demand->kind.priority, demand->kind.class->queue);
	for (int i = 0; i < victims.count; i++) {
		order_claim(forecast->d, victims.list[i], VERB_REQUEUE, "preempted by a task of higher priority");
		victims.list[i]->preempted_for = demand->line;
		add_victim(future, victims.list[i]);
	}
	forecast->orders += victims.count;
	for (int i = 0; i < preemptible->count; i++)
		if (!(preemptible->list[i]->orders & 1 << VERB_REQUEUE))
			preemptible->list[remaining++] = preemptible->list[i];
	preemptible->count = remaining;
}

/* Returns a worker that will have room for one task, if necessary by stopping further victims, or NULL. */
static struct future_worker *
make_room(struct forecast *forecast, const struct demand *demand)
{
	for (int i = 0; i < forecast->round->worker_count; i++)
		if (has_room(demand, &forecast->workers[i]))
			return &forecast->workers[i];
	/* Behind the reservation of another line, the task would also wait for the victims of that line. */
	struct future_worker *future = find_cheapest_worker(forecast, demand, false);

	if (!future)
		future = find_cheapest_worker(forecast, demand, true);
	if (future)
		stop_victims(forecast, demand, future);
	return future;
}

/* ---- booking ---- */

/* One reservation serves all tasks on a worker: when its task has started, the next check passes it on. */
static void
hold_worker(struct forecast *forecast, const struct demand *demand, struct future_worker *future, bool was_required)
{
	const bool required = was_required || !needs_no_reservation(demand, future, list_unspent_victims(future));

	if (future->hold == HOLD_REQUIRED) {
		future->holds_for_several |= required && demand != future->holder;
		if (required && demand->kind.priority > future->holder->kind.priority)
			future->holder = demand;
	} else if (required && can_require_hold(forecast, demand, future)) {
		forecast->held[forecast->held_count++] = future;
		future->hold = HOLD_REQUIRED;
		future->holder = demand;
	} else if (future->hold == HOLD_NONE) {
		future->hold = HOLD_OPTIONAL;
		future->holder = demand;
	} else if (future->holder != demand) {
		future->hold = HOLD_SHARED;
	}
}

/* Counts one task as running on the worker. The next round recomputes the named limits and the shares. */
static void
book_task(struct forecast *forecast, struct demand *demand, struct future_worker *future)
{
	struct round_class *class = demand->line->class;

	round_add_claim(class, demand->kind.priority, &future->place);
	round_use_limits(forecast->round, class, 1);
	share_add_task(forecast->round, class, &future->place);
	if (future->place.reserved_for == demand->kind.class)
		future->place.reserved = false;
	forecast->bookings = arena_reserve(forecast->arena, forecast->bookings, forecast->booking_count,
	    &forecast->booking_room, sizeof *forecast->bookings);
	forecast->bookings[forecast->booking_count++] = (struct booking){ demand, future };
	if (future->spent < future->victims.count)
		future->spent++;
	demand->count--;
}

/* Returns whether the demand has another task that its limits would let start. If so, its spread has been counted. */
static bool
prepare_next_task(const struct forecast *forecast, const struct demand *demand)
{
	const struct applicant applicant = { demand->line->class, demand->kind.priority, &demand->first };

	if (!demand->count || !kept_place_admits(forecast->round, applicant))
		return false;
	if (demand->kind.class->placing.spread_max)
		count_spread(forecast, applicant.class);
	return true;
}

/* Returns whether a queue with a smaller share has an overdue task that can get room only from these victims. */
static bool
is_owed_to_other(const struct forecast *forecast, const struct demand *demand, const struct future_worker *future)
{
	const double share = share_of(forecast->round, demand->line->class->queue);

	for (int i = 0; i < forecast->demand_count; i++) {
		const struct demand *other = &forecast->demands[i];

		if (other->count && other->kind.priority == demand->kind.priority &&
		    share_of(forecast->round, other->line->class->queue) < share && has_room(other, future) &&
		    !find_cheapest_worker(forecast, other, false))
			return true;
	}
	return false;
}

/* Books tasks on the worker that was reserved for their line, before another line counts on its room. */
static void
renew_hold(struct forecast *forecast, struct future_worker *future)
{
	const struct round_preempting *previous = preempting_find(forecast->round, &future->worker->place);

	for (int i = 0; previous && i < forecast->demand_count; i++) {
		struct demand *demand = &forecast->demands[i];

		if (demand->line != previous->line || demand->kind.priority != previous->priority)
			continue;
		for (int n = 0; n < previous->tasks && prepare_next_task(forecast, demand); n++) {
			if (!has_room(demand, future) || is_owed_to_other(forecast, demand, future))
				return;
			hold_worker(forecast, demand, future, previous->required);
			book_task(forecast, demand, future);
		}
	}
}

static bool
precedes(const struct round *round, const struct demand *one, const struct demand *other)
{
	const struct round_queue *queue = one->line->class->queue, *other_queue = other->line->class->queue;

	if (one->kind.priority != other->kind.priority)
		return one->kind.priority > other->kind.priority;
	if (queue != other_queue)
		return share_precedes(round, queue, other_queue);
	return round_task_precedes(&one->first, &other->first);
}

static struct demand *
find_next_demand(const struct forecast *forecast)
{
	struct demand *next = NULL;

	for (int i = 0; i < forecast->demand_count; i++)
		if (forecast->demands[i].count && (!next || precedes(forecast->round, &forecast->demands[i], next)))
			next = &forecast->demands[i];
	return next;
}

static void
book_demands(struct forecast *forecast)
{
	const struct round *round = forecast->round;
	struct demand *demand;

	forecast->several_queues = several_queues_may_reserve(forecast);
	forecast->workers = arena_alloc(forecast->arena, (size_t)round->worker_count * sizeof *forecast->workers);
	for (int i = 0; i < round->worker_count; i++)
		foresee_worker(forecast, (struct worker *)round->workers[i], &forecast->workers[i]);
	for (int i = 0; i < round->worker_count; i++)
		renew_hold(forecast, &forecast->workers[i]);
	while (forecast->orders < ORDERS_MAX && (demand = find_next_demand(forecast))) {
		struct future_worker *future = prepare_next_task(forecast, demand) ? make_room(forecast, demand) : NULL;

		if (!future) {
			demand->count = 0;
			continue;
		}
		if (future->victims.count)
			hold_worker(forecast, demand, future, false);
		book_task(forecast, demand, future);
	}
	for (int i = 0; i < forecast->booking_count; i++) {
		const struct booking *booking = &forecast->bookings[i];

		round_remove_claim(booking->demand->line->class, booking->demand->kind.priority,
		    &booking->future->place);
	}
}

/* ---- the check ---- */

static void
request_reservations(const struct forecast *forecast, enum hold hold)
{
	for (int i = 0; i < forecast->booking_count; i++) {
		const struct booking *booking = &forecast->bookings[i];

		if (booking->future->hold == hold && booking->future->holder == booking->demand)
			preempting_add(forecast->round, booking->demand->line, booking->demand->kind.priority,
			    &booking->future->worker->place, hold == HOLD_REQUIRED);
	}
}

/* Lets narrow tasks use the room of their own victims while the holder of the worker waits for slower ones. */
static void
report_stopping_slots(const struct forecast *forecast, const struct future_worker *future)
{
	bool has_other_line = false;

	for (int i = 0; i < forecast->booking_count; i++)
		has_other_line |=
		    forecast->bookings[i].future == future && forecast->bookings[i].demand != future->holder;
	if (!has_other_line || future->holds_for_several)
		return;
	for (int i = 0; i < future->victims.count; i++) {
		const struct claim *victim = future->victims.list[i];

		preempting_add_stopping(forecast->round, victim->preempted_for, &future->worker->place,
		    victim->task->class->round.place.placing.need.slots);
	}
}

void
preempt_run(struct dispatcher *d)
{
	struct tree *tree = d->tree;
	struct forecast forecast = { .d = d, .round = &tree->round, .arena = &d->plan->arena };
	const bool had_reservations = tree->round.preempting_count > 0;

	if (d->now_ms < d->rules.preempt.check_ms && !tree->aged && !tree->round.preempting_outdated)
		return;
	tree->aged = false;
	const int lowest = tree->waiting ? claim_find_lowest_preemptible(tree) : NO_PREEMPTIBLE;

	for (int priority = PRIORITY_MAX; priority > lowest; priority--)
		find_demands(&forecast, priority);
	if (forecast.demand_count)
		book_demands(&forecast);
	preempting_clear(forecast.round);
	request_reservations(&forecast, HOLD_REQUIRED);
	request_reservations(&forecast, HOLD_OPTIONAL);
	for (int i = 0; i < forecast.held_count; i++)
		report_stopping_slots(&forecast, forecast.held[i]);
	if (had_reservations || tree->round.preempting_count) {
		tree->place_due = true; /* the next round applies the reservations */
		plan_wake(d->plan, d->now_ms + 1);
	}
	d->rules.preempt.check_ms = 0;
	if (lowest == NO_PREEMPTIBLE)
		return;
	d->rules.preempt.check_ms = d->now_ms + (forecast.orders < ORDERS_MAX ? CHECK_INTERVAL_MS : BURST_INTERVAL_MS);
	plan_wake(d->plan, d->rules.preempt.check_ms);
}
