/* SPDX-License-Identifier: Apache-2.0 */
/*
 * capacity.c: tracks the worker's slots and resources, and decides whether another task fits. The leader computes the
 * same totals from claims and classes, but only the worker decides what starts. So resources are never overcommitted,
 * even if the leader's view is stale.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "core/worker/state.h"

/* ---- resources ---- */

static void
copy_units(struct stock *stock, const char *const *names)
{
	int count = (int)(stock->amount / UNIT);

	stock->units = xcalloc(((size_t)count + 1), sizeof *stock->units);
	for (; stock->unit_count < count; stock->unit_count++)
		stock->units[stock->unit_count].name = xstrdup(names[stock->unit_count]);
}

void
capacity_init(struct worker *worker, const struct worker_conf *conf)
{
	assert(worker->capacity.stock_count == 0 && conf->resource_count <= RESOURCES_MAX);
	for (int i = 0; i < conf->resource_count; i++) {
		const struct resource *resource = &conf->resources[i];
		struct stock *stock = &worker->capacity.stocks[worker->capacity.stock_count++];

		stock->amount = resource->amount;
		stock->name = xstrdup(resource->name);
		amount_add(&worker->self.resources, resource->name, resource->amount);
		if (!resource->units)
			continue;
		copy_units(stock, resource->units);
		amount_index(&worker->self.resources, resource->name);
	}
}

void
capacity_clear(struct worker *worker)
{
	for (int i = 0; i < worker->capacity.stock_count; i++) {
		struct stock *stock = &worker->capacity.stocks[i];

		for (int k = 0; k < stock->unit_count; k++)
			free(stock->units[k].name);
		free(stock->units);
		free(stock->name);
	}
}

/* Returns the resource with that name if it consists of named units, or else NULL. */
static struct stock *
units_of(const struct worker *worker, const char *name)
{
	for (int i = 0; i < worker->capacity.stock_count; i++)
		if (worker->capacity.stocks[i].units && strcmp(worker->capacity.stocks[i].name, name) == 0)
			return (struct stock *)&worker->capacity.stocks[i];
	return NULL;
}

/* ---- named units ---- */

/*
 * Returns the number of units that an amount occupies. An amount below one shares a unit with other tasks; a larger
 * amount gets whole units, rounded up.
 */
static int64_t
whole_units(int64_t amount)
{
	return (amount + UNIT - 1) / UNIT;
}

/*
 * Selects a unit for a fractional amount: the fullest one that has room, so that whole units stay free. Returns NULL if
 * none has room.
 */
static struct unit *
shared_unit(const struct stock *stock, int64_t amount)
{
	struct unit *best = NULL;

	for (int i = 0; i < stock->unit_count; i++) {
		struct unit *unit = &stock->units[i];

		if (unit->used + amount <= UNIT && (!best || unit->used > best->used))
			best = unit;
	}
	return best;
}

static bool
units_fit(const struct stock *stock, int64_t amount)
{
	int64_t unused = 0;

	if (amount < UNIT)
		return shared_unit(stock, amount) != NULL;
	for (int i = 0; i < stock->unit_count; i++)
		unused += stock->units[i].used == 0;
	return unused >= whole_units(amount);
}

/* Allocates units for amount, which must fit. Returns their names, such as "0,2", which the caller frees. */
static char *
take_units(struct stock *stock, int64_t amount)
{
	struct unit *shared = amount < UNIT ? shared_unit(stock, amount) : NULL;
	int64_t wanted = whole_units(amount);
	size_t size = 1;

	for (int i = 0; i < stock->unit_count; i++)
		size += strlen(stock->units[i].name) + 1;
	char *names = xcalloc(1, size), *end = names;
	for (int i = 0; i < stock->unit_count && wanted > 0; i++) {
		struct unit *unit = &stock->units[i];

		if (shared ? unit != shared : unit->used > 0)
			continue;
		unit->used += shared ? amount : UNIT;
		wanted--;
		if (end > names)
			*end++ = ',';
		strcpy(end, unit->name);
		end += strlen(end);
	}
	assert(wanted == 0);
	return names;
}

/* Adds amount, which may be negative, to the usage of each unit in the comma-separated list names. */
static void
use_units(struct stock *stock, const char *names, int64_t amount)
{
	for (size_t len; *names; names += len + (names[len] == ',')) {
		len = strcspn(names, ",");
		for (int i = 0; i < stock->unit_count; i++)
			if (strlen(stock->units[i].name) == len && strncmp(stock->units[i].name, names, len) == 0)
				stock->units[i].used += amount;
	}
}

/* ---- grants ---- */

bool
capacity_suffices(const struct worker *worker, const struct need *need)
{
	const struct amounts none = { 0 };

	if (need->slots > (int64_t)worker->self.slots * UNIT ||
	    need_missing_resource(need, &worker->self.resources, &none))
		return false;
	for (int i = 0; i < need->resources.count; i++) {
		const struct stock *stock = units_of(worker, need->resources.list[i].name);

		if (stock && whole_units(need->resources.list[i].amount) > stock->unit_count)
			return false;
	}
	return true;
}

static bool
fits_in_total(const struct worker *worker, const struct need *need, const struct need *taken)
{
	return taken->slots + need->slots <= (int64_t)worker->self.slots * UNIT &&
	    !need_missing_resource(need, &worker->self.resources, &taken->resources);
}

bool
capacity_fits(const struct worker *worker, const struct need *need, const struct need *taken)
{
	if (!fits_in_total(worker, need, taken))
		return false;
	for (int i = 0; i < need->resources.count; i++) {
		const struct stock *stock = units_of(worker, need->resources.list[i].name);

		if (stock && !units_fit(stock, need->resources.list[i].amount))
			return false;
	}
	return true;
}

bool
capacity_is_fragmented(const struct worker *worker, const struct need *need)
{
	return fits_in_total(worker, need, &worker->capacity.taken) &&
	    !capacity_fits(worker, need, &worker->capacity.taken);
}

static struct grant *
grant_new(struct worker *worker, struct claim *claim, const struct need *need)
{
	assert(!claim->grant);
	claim->grant = xcalloc(1, sizeof *claim->grant);
	claim->grant->need = *need;
	worker->capacity.taken.slots += need->slots;
	worker->capacity.tasks += need->slots > 0;
	/* Attempts from before a restart of the coordinator may use more kinds of resources than the table holds. */
	if (!need_take(need, &worker->capacity.taken.resources))
		out_of_memory();
	return claim->grant;
}

bool
capacity_is_full(const struct worker *worker)
{
	const struct capacity *capacity = &worker->capacity;

	return capacity->taken.slots >= (int64_t)worker->self.slots * UNIT ||
	    (capacity->tasks_max && capacity->tasks >= capacity->tasks_max);
}

void
capacity_take(struct worker *worker, struct claim *claim, const struct need *need)
{
	struct grant *grant = grant_new(worker, claim, need);

	assert(claim->state == CLAIM_READY);
	assert(!need->slots || worker->capacity.taken.slots <= (int64_t)worker->self.slots * UNIT);
	for (int i = 0; i < grant->need.resources.count; i++) {
		const struct amount *one = &grant->need.resources.list[i];
		struct stock *stock = units_of(worker, one->name);

		if (stock)
			grant->units[i] = take_units(stock, one->amount);
	}
}

void
capacity_adopt(struct worker *worker, struct claim *claim, const struct grant *held)
{
	static const struct grant one = { .need.slots = UNIT };
	struct grant *grant = grant_new(worker, claim, held ? &held->need : &one.need);

	assert(claim->state == CLAIM_RUNNING && claim->adopted);
	for (int i = 0; held && i < grant->need.resources.count; i++) {
		const struct amount *amount = &grant->need.resources.list[i];
		struct stock *stock = units_of(worker, amount->name);

		grant->units[i] = xstrdup(held->units[i]);
		if (stock && grant->units[i])
			use_units(stock, grant->units[i], amount->amount < UNIT ? amount->amount : UNIT);
	}
}

void
capacity_release(struct worker *worker, struct claim *claim)
{
	struct grant *grant = claim->grant;

	if (!grant)
		return;
	worker->capacity.taken.slots -= grant->need.slots;
	worker->capacity.tasks -= grant->need.slots > 0;
	assert(worker->capacity.taken.slots >= 0);
	need_release(&grant->need, &worker->capacity.taken.resources);
	for (int i = 0; i < grant->need.resources.count; i++) {
		const struct amount *one = &grant->need.resources.list[i];
		struct stock *stock = units_of(worker, one->name);

		if (stock && grant->units[i])
			use_units(stock, grant->units[i], one->amount < UNIT ? -one->amount : -UNIT);
		free((char *)grant->units[i]);
	}
	free(grant);
	claim->grant = NULL;
}
