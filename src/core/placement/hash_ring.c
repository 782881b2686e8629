/* SPDX-License-Identifier: Apache-2.0 */
#include "core/placement/hash_ring.h"

#include <assert.h>
#include <string.h>

/*
 * hash_ring.c: multi-probe consistent hashing (Appleton and O'Reilly, 2015) with bounded loads.
 *
 * Each worker has one point on the ring, and each key has PROBES points. A key belongs to the worker that follows one
 * of its points most closely, where the distance is divided by the worker's slots. With this many probes, no worker's
 * share of the keys is much above the mean. A classic ring needs hundreds of points per worker for that, which would
 * cost memory and time in every choice. A worker that joins takes over about 1/n of the keys, and one that leaves or is
 * full gives up only its own; no other key moves.
 */
#define PROBES 21

#define PART(point) ((point) >> 56) /* the bucket of a point, one of RING_PARTS */

static uint64_t
point_of(const char *name)
{
	struct rng rng = { 0 };

	for (; *name; name++)
		rng.state = rng_next(&rng) ^ (unsigned char)*name;
	uint64_t point = rng_next(&rng);
	return point ? point : 1; /* 0 is reserved for "not computed yet" */
}

static bool
comes_before(const struct policy_worker *a, const struct policy_worker *b)
{
	return a->point != b->point ? a->point < b->point : strcmp(a->name, b->name) < 0;
}

/*
 * Sorts the workers by their points. The points are uniformly distributed, so a bucket sort leaves little work for the
 * final insertion sort.
 */
static void
sort_by_point(struct choice *choice)
{
	struct policy_worker **workers = choice->workers;
	int *first = choice->first, next[RING_PARTS + 1] = { 0 };

	for (int i = 0; i < choice->count; i++)
		next[PART(workers[i]->point) + 1]++;
	for (int part = 0; part < RING_PARTS; part++) {
		next[part + 1] += next[part];
		first[part] = next[part];
	}
	for (int part = 0; part < RING_PARTS; part++)
		while (next[part] < (part + 1 < RING_PARTS ? first[part + 1] : choice->count)) {
			int at = next[part], to = next[PART(workers[at]->point)]++;
			struct policy_worker *worker = workers[to];

			workers[to] = workers[at];
			workers[at] = worker;
		}
	for (int i = 1; i < choice->count; i++) {
		struct policy_worker *worker = workers[i];
		int at = i;

		for (; at > 0 && comes_before(worker, workers[at - 1]); at--)
			workers[at] = workers[at - 1];
		workers[at] = worker;
	}
}

void
hash_ring_begin(struct choice *choice)
{
	assert(!choice->ring && choice->count > 0);
	choice->slots = choice->taken = 0;
	for (int i = 0; i < choice->count; i++) {
		struct policy_worker *worker = choice->workers[i];

		if (!worker->point)
			worker->point = point_of(worker->name);
		worker->taken = worker->slots - worker->free;
		choice->slots += (double)worker->slots;
		choice->taken += (double)worker->taken;
	}
	sort_by_point(choice);
	choice->ring = true;
}

/* Returns whether the worker is within the load bound. At least one always is, as not all can be above the mean. */
static bool
has_room(const struct choice *choice, const struct policy_worker *worker)
{
	return (double)worker->taken * choice->slots <= HASH_BOUND * choice->taken * (double)worker->slots;
}

/* Returns the first worker at or after the point that is within the load bound. */
static struct policy_worker *
next_with_room(const struct choice *choice, uint64_t point)
{
	struct policy_worker **workers = choice->workers;
	int at = choice->first[PART(point)];

	while (at < choice->count && workers[at]->point < point)
		at++;
	for (int looked = 0; looked < choice->count; looked++, at++) {
		if (at >= choice->count)
			at = 0;
		if (has_room(choice, workers[at]))
			break;
	}
	return workers[at < choice->count ? at : 0];
}

struct policy_worker *
hash_ring_next(const struct choice *choice, uint64_t key)
{
	struct rng points = { key };
	struct policy_worker *nearest = NULL;
	double least = 0;

	assert(choice->ring && choice->count > 0);
	for (int i = 0; i < PROBES; i++) {
		uint64_t point = rng_next(&points);
		struct policy_worker *worker = next_with_room(choice, point);
		double distance = (double)(worker->point - point) / (double)worker->slots;

		if (!nearest || distance < least) {
			nearest = worker;
			least = distance;
		}
	}
	return nearest;
}

void
hash_ring_took(struct choice *choice, struct policy_worker *worker)
{
	int64_t taken = worker->slots - worker->free;

	assert(choice->ring);
	choice->taken += (double)(taken - worker->taken);
	worker->taken = taken;
}

void
hash_ring_drop(struct choice *choice, const struct policy_worker *worker)
{
	struct policy_worker **workers = choice->workers;
	int at = choice->first[PART(worker->point)];

	assert(choice->ring && choice->count > 0);
	while (workers[at] != worker)
		at++;
	assert(at < choice->count);
	choice->count--;
	memmove(workers + at, workers + at + 1, (size_t)(choice->count - at) * sizeof *workers);
	for (int part = (int)PART(worker->point) + 1; part < RING_PARTS; part++)
		choice->first[part]--;
	choice->slots -= (double)worker->slots;
	choice->taken -= (double)worker->taken;
}
