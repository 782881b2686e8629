/* SPDX-License-Identifier: Apache-2.0 */
/*
 * place.c: the checks that decide whether a worker can take a task.
 */
#include "core/placement/place.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "core/model/plan.h"

static const char *const words[REFUSALS] = {
	[REFUSAL_NONE] = "none",
	[REFUSAL_QUEUE] = "NoMatch",
	[REFUSAL_NOT_ON] = "NoMatch",
	[REFUSAL_WHERE] = "NoMatch",
	[REFUSAL_FEATURE] = "NoMatch",
	[REFUSAL_TOO_SMALL] = "NoMatch",
	[REFUSAL_LOST] = "WorkerLost",
	[REFUSAL_DRAINING] = "Draining",
	[REFUSAL_UNHEALTHY] = "Unhealthy",
	[REFUSAL_FAILING] = "Failing",
	[REFUSAL_SUSPECT] = "NoIdleWorker",
	[REFUSAL_ALONE] = "Alone",
	[REFUSAL_RESERVED] = "Reserved",
	[REFUSAL_SPREAD] = "Spread",
	[REFUSAL_RESOURCE] = "NoResource",
	[REFUSAL_NO_SLOT] = "NoSlot",
};

const char *
refusal_word(enum refusal refusal)
{
	assert(refusal < REFUSALS);
	return words[refusal];
}

bool
place_class_init(struct place_class *class, const char *queue, const struct placing *placing)
{
	const char *why;
	int at;

	assert(queue);
	class->queue = queue;
	class->placing = *placing;
	class->tries = 0;
	if (class->placing.need.slots <= 0)
		class->placing.need.slots = UNIT;
	return where_parse(placing->where, &class->where, &why, &at);
}

bool
place_may_prefetch(const struct place_class *class)
{
	const struct placing *placing = &class->placing;

	return placing->need.slots <= UNIT && !placing->need.resources.count && !placing->spread_max &&
	    !placing->limit_count;
}

int64_t
place_room(const struct place_worker *worker, int priority, bool waiting)
{
	int64_t room = worker->load.free + (waiting ? worker->prefetch + worker->failover_prefetch : 0),
		behind = -worker->load.slots;

	assert(priority >= PRIORITY_MIN && priority <= PRIORITY_MAX);
	if (worker->load.free >= 0)
		return room;
	for (int p = PRIORITY_MIN; p < priority; p++)
		behind += worker->held[p];
	if (behind <= 0)
		return room;
	/*
	 * A worker that no longer asks for prefetch still holds the claims that were not recalled
	 * (worker->failover_kept), and would start them next. Allow enough tasks of the higher priority to take its
	 * next free slots instead.
	 */
	if (waiting && worker->failover_kept && worker->prefetch < worker->load.slots)
		room += worker->load.slots - worker->prefetch;
	return room + behind;
}

static bool
serves_queue(const struct place_worker *worker, const char *queue)
{
	for (int i = 0; i < worker->queue_count; i++)
		if (!strcmp(worker->queues[i], queue))
			return true;
	return false;
}

static bool
task_avoids(const struct placing *placing, const char *worker)
{
	for (int i = 0; i < placing->not_on_count; i++)
		if (!strcmp(placing->not_on[i], worker))
			return true;
	return false;
}

/* Returns the item after the first one of a comma-separated list, or "". */
static const char *
next_item(const char *list)
{
	list += strcspn(list, ",");
	return *list ? list + 1 : list;
}

/* Returns whether the worker provides the first feature of the list to the queue. */
static bool
has_feature(const struct place_worker *worker, const char *queue, const char *list)
{
	char wanted[QUEUE_NAME_MAX + 1 + FEATURES_SIZE];
	const size_t len = (size_t)snprintf(wanted, sizeof wanted, "%s:%.*s", queue, (int)strcspn(list, ","), list);

	for (const char *item = worker->features; item && *item; item = next_item(item))
		if (strcspn(item, ",") == len && strncmp(item, wanted, len) == 0)
			return true;
	return false;
}

static enum refusal
record_refusal(enum refusal refusal, const char *about, const char **what)
{
	if (what)
		*what = about;
	return refusal;
}

enum refusal
place_allowed(const struct place_class *class, const struct place_worker *worker, const char **what)
{
	if (!serves_queue(worker, class->queue))
		return record_refusal(REFUSAL_QUEUE, "queue", what);
	if (task_avoids(&class->placing, worker->load.name))
		return record_refusal(REFUSAL_NOT_ON, "not-on", what);
	if (class->where.count && !where_holds(&class->where, worker->labels))
		return record_refusal(REFUSAL_WHERE, "where", what);
	for (const char *feature = class->placing.features; *feature; feature = next_item(feature))
		if (!has_feature(worker, class->queue, feature))
			return record_refusal(REFUSAL_FEATURE, feature, what);
	return record_refusal(REFUSAL_NONE, NULL, what);
}

enum refusal
place_match(const struct place_class *class, const struct place_worker *worker, const char **what)
{
	static const struct amounts none;
	const struct placing *placing = &class->placing;
	enum refusal refusal = place_allowed(class, worker, what);

	if (refusal != REFUSAL_NONE)
		return refusal;
	if (placing->need.slots > worker->load.slots)
		return record_refusal(REFUSAL_TOO_SMALL, "cpus", what);
	const char *misses = need_missing_resource(&placing->need, worker->all, &none);
	return record_refusal(misses ? REFUSAL_TOO_SMALL : REFUSAL_NONE, misses, what);
}

/*
 * Returns whether a task would fit even if the task that the worker is reserved for were already running. Tasks are not
 * assigned to wait for reserved slots.
 */
static bool
fits_beside_reserved(const struct placing *placing, const struct place_worker *worker)
{
	struct amounts taken = worker->taken;

	assert(worker->reserved);
	if (worker->reserved_need.slots && worker->load.free - worker->reserved_need.slots < placing->need.slots)
		return false;
	return !placing->need.resources.count ||
	    (need_take(&worker->reserved_need, &taken) && !need_missing_resource(&placing->need, worker->all, &taken));
}

static bool
is_reserved_against(const struct place_kind *kind, const struct place_worker *worker)
{
	if (!worker->reserved || kind->priority > worker->reserved_priority ||
	    (worker->reserved_for && worker->reserved_for == kind->class))
		return false;
	return worker->reserved_suspect || !fits_beside_reserved(&kind->class->placing, worker);
}

bool
place_fits(const struct place_class *class, const struct place_worker *worker)
{
	return worker->load.free >= class->placing.need.slots;
}

const char *
place_missing_resource(const struct place_class *class, const struct place_worker *worker)
{
	const struct need *need = &class->placing.need;
	const char *misses = need->resources.count ? need_missing_resource(need, worker->all, &worker->taken) : NULL;

	return misses || !need->resources.count
	    ? misses
	    : fractions_missing_resource(&worker->fractions, need, worker->all, &worker->taken);
}

const struct streak *
place_streak(const struct place_worker *worker, const struct place_class *class, uint64_t hash)
{
	for (int i = 0; i < worker->streak_count; i++)
		if (worker->streaks[i].class_hash == hash && strcmp(worker->streaks[i].queue, class->queue) == 0)
			return &worker->streaks[i];
	return NULL;
}

static bool
may_do_better(const struct place_class *class, const struct place_worker *worker, bool busy)
{
	return !worker->lost && !worker->draining && !worker->unhealthy &&
	    (busy || worker->of_class || worker->load.free >= class->placing.need.slots) &&
	    place_match(class, worker, NULL) == REFUSAL_NONE;
}

static bool
is_failing(const struct streak *streak)
{
	return streak && streak->failed >= streak_limit(streak->worst);
}

/*
 * Returns whether the class fails on at least two workers that are not barred (excluded) from any other class. The
 * tasks rather than the workers are then at fault, and there is no point in waiting for a busy worker.
 */
static bool
tasks_are_at_fault(const struct place_class *class, uint64_t hash, struct place_worker *const *workers, int count)
{
	int failing = 0;

	for (int i = 0; i < count; i++)
		failing += !workers[i]->barred_count && is_failing(place_streak(workers[i], class, hash));
	return failing > 1;
}

static int
longest_streak(const struct streak *streak)
{
	if (!streak)
		return 0;
	return streak->failed > streak->worst ? streak->failed : streak->worst;
}

enum bar
place_bar(const struct place_class *class, uint64_t hash, struct place_worker *const *workers, int count,
    const struct place_worker *last_success, bool busy)
{
	/* the two shortest failure streaks among the workers that could do better */
	int least = STREAK_MAX, second = STREAK_MAX;
	const struct place_worker *best = NULL;
	enum bar bar = BAR_NONE;
	bool proved = false;

	if (busy && tasks_are_at_fault(class, hash, workers, count))
		return BAR_NONE;
	for (int i = 0; i < count; i++) {
		const struct streak *streak = place_streak(workers[i], class, hash);
		const int longest = longest_streak(streak);

		proved |=
		    (workers[i]->of_class || workers[i] == last_success) && !workers[i]->lost && !is_failing(streak);
		if (longest >= second || !may_do_better(class, workers[i], busy || workers[i] == last_success))
			continue;
		if (longest < least) {
			second = least;
			least = longest;
			best = workers[i];
		} else {
			second = longest;
		}
	}
	for (int i = 0; i < count; i++) {
		struct place_worker *worker = workers[i];
		const struct streak *streak = place_streak(worker, class, hash);

		if (is_failing(streak) && streak->failed >= streak_limit(worker == best ? second : least) &&
		    worker->barred_count < STREAKS_MAX) {
			worker->barred[worker->barred_count++] = class;
			bar = proved ? BAR_PROVED : BAR_GUESSED;
		}
	}
	return bar;
}

bool
place_barred(const struct place_worker *worker, const struct place_class *class)
{
	assert(worker->barred_count <= STREAKS_MAX);
	for (int i = 0; i < worker->barred_count; i++)
		if (worker->barred[i] == class)
			return !class->tries;
	return false;
}

enum refusal
place_now(const struct place_kind *kind, const struct place_worker *worker, bool idle, const char **what)
{
	const struct placing *placing = &kind->class->placing;
	bool waits = !idle && place_may_prefetch(kind->class);

	if (worker->barred_count && place_barred(worker, kind->class))
		return REFUSAL_FAILING;
	if (placing->spread_max && worker->spread_count >= placing->spread_max)
		return record_refusal(REFUSAL_SPREAD, placing->spread, what);
	if (kind->suspect) {
		bool free = !worker->claims && worker->load.free >= placing->need.slots;

		return free && !worker->closed ? REFUSAL_NONE : REFUSAL_SUSPECT;
	}
	if (worker->alone)
		return REFUSAL_ALONE;
	if (is_reserved_against(kind, worker))
		return worker->reserved_suspect ? REFUSAL_ALONE : REFUSAL_RESERVED;
	int64_t room = place_room(worker, kind->priority, waits);
	if (waits && (kind->class != worker->prefetch_class || kind->priority != worker->prefetch_priority))
		room -= worker->failover_prefetch;
	if (worker->closed || room < placing->need.slots || (idle && worker->load.free < placing->need.slots))
		return REFUSAL_NO_SLOT;
	const char *misses = place_missing_resource(kind->class, worker);
	return record_refusal(misses ? REFUSAL_RESOURCE : REFUSAL_NONE, misses, what);
}

/*
 * Chooses the most useful refusal for display. A missing resource takes precedence over missing slots, because slots
 * become free soon while resources may be held for long. A reservation, or another task that must run alone, is the
 * reason only if the task would otherwise fit.
 */
static enum refusal
refine_refusal(enum refusal refusal, const struct place_kind *kind, const struct place_worker *worker,
    const char **what)
{
	const char *misses = refusal > REFUSAL_SUSPECT ? place_missing_resource(kind->class, worker) : NULL;

	if (misses)
		return record_refusal(REFUSAL_RESOURCE, misses, what);
	return refusal > REFUSAL_NO_SLOT && !place_fits(kind->class, worker) ? REFUSAL_NO_SLOT : refusal;
}

enum refusal
place_refusal(const struct place_kind *kind, const struct place_worker *worker, bool idle, const char **what)
{
	enum refusal refusal = place_match(kind->class, worker, what);

	if (refusal != REFUSAL_NONE)
		return refusal;
	if (worker->lost)
		return REFUSAL_LOST;
	if (worker->draining)
		return REFUSAL_DRAINING;
	if (worker->unhealthy)
		return REFUSAL_UNHEALTHY;
	return refine_refusal(place_now(kind, worker, idle, what), kind, worker, what);
}

#define BUCKETS 256 /* hash buckets for label values */

/*
 * Links the worker into the circular list of workers with the same value of the label. A worker without the label is a
 * list of its own.
 */
static void
find_neighbours(struct place_worker *worker, struct place_worker **buckets, const char *name)
{
	const char *value = label_value(worker->labels, name);
	struct place_worker **bucket = value ? &buckets[name_hash(value) % BUCKETS] : NULL,
			    *first = bucket ? *bucket : NULL;

	while (first && strcmp(label_value(first->labels, name), value) != 0)
		first = first->other;
	worker->neighbour = worker;
	worker->spread_count = worker->of_class;
	if (first) {
		worker->neighbour = first->neighbour;
		first->neighbour = worker;
		first->spread_count += worker->of_class;
	} else if (value) {
		worker->other = *bucket;
		*bucket = worker;
	}
}

void
place_spread(const struct place_class *class, struct place_worker *const *workers, int count)
{
	struct place_worker *buckets[BUCKETS] = { NULL };
	int all = 0, unlabeled = 0;

	assert(class->placing.spread_max > 0);
	for (int i = 0; i < count; i++) {
		all += workers[i]->of_class;
		if (!workers[i]->labels->count)
			unlabeled += workers[i]->of_class;
		find_neighbours(workers[i], buckets, class->placing.spread);
	}
	for (int i = 0; i < BUCKETS; i++)
		for (struct place_worker *first = buckets[i]; first; first = first->other)
			for (struct place_worker *worker = first->neighbour; worker != first;
			     worker = worker->neighbour)
				worker->spread_count = first->spread_count;
	/*
	 * The labels of a lost worker may be unknown, so its tasks count towards the spread limit of every label value.
	 */
	for (int i = 0; i < count; i++)
		workers[i]->spread_count = workers[i]->labels->count ? workers[i]->spread_count + unlabeled : all;
}

void
place_spread_one(struct place_worker *worker)
{
	struct place_worker *neighbour = worker;

	assert(worker->neighbour);
	do {
		neighbour->spread_count++;
		neighbour = neighbour->neighbour;
	} while (neighbour != worker);
}

void
place_take(struct place_worker *worker, const struct place_class *class, int priority)
{
	assert(priority >= PRIORITY_MIN && priority <= PRIORITY_MAX);
	assert(class->placing.need.slots > 0);
	worker->load.free -= class->placing.need.slots;
	worker->held[priority] += class->placing.need.slots;
	worker->claims++;
	need_take(&class->placing.need, &worker->taken);
	fractions_count(&worker->fractions, &class->placing.need, 1);
}

void
place_release(struct place_worker *worker, const struct place_class *class, int priority)
{
	assert(priority >= PRIORITY_MIN && priority <= PRIORITY_MAX);
	assert(worker->claims > 0);
	assert(worker->held[priority] >= class->placing.need.slots);
	worker->load.free += class->placing.need.slots;
	worker->held[priority] -= class->placing.need.slots;
	worker->claims--;
	need_release(&class->placing.need, &worker->taken);
	fractions_count(&worker->fractions, &class->placing.need, -1);
}
