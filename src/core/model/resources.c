/* SPDX-License-Identifier: Apache-2.0 */
/*
 * resources.c: arithmetic on named resources, and the packing of fractional shares.
 */
#include "core/model/resources.h"

#include <assert.h>
#include <string.h>

#include "core/model/plan.h"

/* Compares like strcmp(), with a shortcut for the first byte, because this runs for each pair of task and worker. */
static int
compare_names(const char *a, const char *b)
{
	return *a != *b ? (unsigned char)*a - (unsigned char)*b : strcmp(a, b);
}

/* Returns the index of the name in the sorted list, or the index at which to insert it. Sets *found accordingly. */
static int
find_index(const struct amounts *amounts, const char *name, bool *found)
{
	int at = 0, order = -1;

	while (at < amounts->count && (order = compare_names(amounts->list[at].name, name)) < 0)
		at++;
	*found = at < amounts->count && order == 0;
	return at;
}

int64_t
amount_of(const struct amounts *amounts, const char *name)
{
	bool found;
	int at = find_index(amounts, name, &found);

	return found ? amounts->list[at].amount : 0;
}

bool
amount_add(struct amounts *amounts, const char *name, int64_t amount)
{
	bool found;
	int at = find_index(amounts, name, &found);
	struct amount *list = amounts->list;

	assert(amounts->count <= RESOURCES_MAX);
	if (found) {
		list[at].amount += amount;
		return true;
	}
	if (amounts->count == RESOURCES_MAX || strlen(name) > RESOURCE_NAME_MAX)
		return false;
	memmove(list + at + 1, list + at, (size_t)(amounts->count - at) * sizeof *list);
	memset(&list[at], 0, sizeof list[at]);
	memcpy(list[at].name, name, strlen(name));
	list[at].amount = amount;
	amounts->count++;
	return true;
}

/*
 * A faster amount_of(). The first eight bytes of a name usually decide, and they can be compared as a block because
 * amount_add() pads names with zeros.
 */
static inline int64_t
find_amount(const struct amounts *amounts, const struct amount *wanted)
{
	for (int i = 0; i < amounts->count; i++) {
		const struct amount *one = &amounts->list[i];

		if (!memcmp(one->name, wanted->name, 8) && (!one->name[7] || !strcmp(one->name, wanted->name)))
			return one->amount;
	}
	return 0;
}

const char *
need_missing_resource(const struct need *need, const struct amounts *all, const struct amounts *used)
{
	for (int i = 0; i < need->resources.count; i++) {
		const struct amount *one = &need->resources.list[i];

		if (find_amount(all, one) - find_amount(used, one) < one->amount)
			return one->name;
	}
	return NULL;
}

bool
need_take(const struct need *need, struct amounts *used)
{
	for (int i = 0; i < need->resources.count; i++)
		if (!amount_add(used, need->resources.list[i].name, need->resources.list[i].amount))
			return false;
	return true;
}

void
need_release(const struct need *need, struct amounts *used)
{
	for (int i = 0; i < need->resources.count; i++)
		amount_add(used, need->resources.list[i].name, -need->resources.list[i].amount);
}

void
amount_index(struct amounts *amounts, const char *name)
{
	bool found;
	int at = find_index(amounts, name, &found);

	if (found)
		amounts->list[at].indexed = true;
}

/* ---- fractional shares of indexed resources ---- */

static void
count_fraction(struct fractions *fractions, uint32_t of, int64_t amount, int more)
{
	struct fraction *list = fractions->list, *last = fractions->count ? &list[fractions->count - 1] : NULL;
	int at = 0;

	assert(more == 1 || more == -1);
	assert(amount % UNIT != 0);
	assert(fractions->count <= FRACTIONS_MAX);
	if (more > 0) {
		if (last && last->of == of && last->amount == amount)
			last->count++;
		else if (fractions->count < FRACTIONS_MAX)
			list[fractions->count++] = (struct fraction){ .of = of, .count = 1, .amount = amount };
		return;
	}
	while (at < fractions->count && (list[at].of != of || list[at].amount != amount))
		at++;
	if (at == fractions->count || --list[at].count)
		return;
	fractions->count--;
	memmove(list + at, list + at + 1, (size_t)(fractions->count - at) * sizeof *list);
}

void
fractions_count(struct fractions *fractions, const struct need *need, int more)
{
	for (int i = 0; i < need->resources.count; i++) {
		const struct amount *one = &need->resources.list[i];

		if (one->amount % UNIT && strcmp(one->name, MEMORY) != 0)
			count_fraction(fractions, name_hash(one->name), one->amount, more);
	}
}

/*
 * Packs equal shares as the worker does: each goes to the fullest unit that has room for it. Returns false if a share
 * does not fit.
 */
static bool
place_fraction(int64_t *used, int count, const struct fraction *part)
{
	assert(part->amount < UNIT);
	assert(count <= INDICES_MAX);
	for (int left = part->count; left > 0;) {
		int64_t *best = NULL;

		for (int i = 0; i < count; i++)
			if (used[i] + part->amount <= UNIT && (!best || used[i] > *best))
				best = &used[i];
		if (!best)
			return false;
		int64_t fit = (UNIT - *best) / part->amount;
		fit = fit < left ? fit : left;
		*best += fit * part->amount;
		left -= (int)fit;
	}
	return true;
}

/*
 * Returns whether "units" units of a resource suffice for a total usage that includes the recorded fractional shares.
 */
static bool
has_enough_units(const struct fractions *fractions, uint32_t of, int64_t units, int64_t total)
{
	int64_t used[INDICES_MAX] = { 0 };
	int shared = 0;

	for (int i = 0; i < fractions->count; i++) {
		const struct fraction *part = &fractions->list[i];

		if (part->of != of)
			continue;
		total -= part->amount * part->count;
		if (part->amount > UNIT)
			/* A share above one unit takes whole units, plus one for the remainder. */
			units -= (part->amount / UNIT + 1) * part->count;
	}
	units -= total / UNIT;
	for (int i = 0; i < fractions->count; i++)
		if (fractions->list[i].of == of && fractions->list[i].amount < UNIT &&
		    !place_fraction(used, (int)(units < INDICES_MAX ? units : INDICES_MAX), &fractions->list[i]))
			return false;
	while (shared < INDICES_MAX && used[shared])
		shared++;
	return shared <= units;
}

const char *
fractions_missing_resource(const struct fractions *fractions, const struct need *need, const struct amounts *all,
    const struct amounts *used)
{
	struct fractions after;

	/* Copy only the used entries: usually there are none, and this runs for each pair of task and worker. */
	after.count = fractions->count;
	memcpy(after.list, fractions->list, (size_t)fractions->count * sizeof *after.list);
	fractions_count(&after, need, 1);
	for (int i = 0; i < need->resources.count && after.count; i++) {
		const struct amount *one = &need->resources.list[i];
		bool found;
		int at = find_index(all, one->name, &found);

		if (found && all->list[at].indexed &&
		    !has_enough_units(&after, name_hash(one->name), all->list[at].amount / UNIT,
			amount_of(used, one->name) + one->amount))
			return one->name;
	}
	return NULL;
}
