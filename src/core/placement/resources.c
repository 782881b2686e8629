/* SPDX-License-Identifier: Apache-2.0 */
#include "core/placement/resources.h"

#include <assert.h>
#include <string.h>

#include "core/model/plan.h"

/* As strcmp(); the first letters mostly tell, and this is asked for each task and worker. */
static int
compare_names(const char *a, const char *b)
{
	return *a != *b ? (unsigned char)*a - (unsigned char)*b : strcmp(a, b);
}

/* The place of the name, or where it belongs. */
static int
place_of(const struct amounts *amounts, const char *name, bool *there)
{
	int at = 0, order = -1;

	while (at < amounts->count && (order = compare_names(amounts->list[at].name, name)) < 0)
		at++;
	*there = at < amounts->count && order == 0;
	return at;
}

int64_t
amount_of(const struct amounts *amounts, const char *name)
{
	bool there;
	int at = place_of(amounts, name, &there);

	return there ? amounts->list[at].amount : 0;
}

bool
amount_add(struct amounts *amounts, const char *name, int64_t amount)
{
	bool there;
	int at = place_of(amounts, name, &there);
	struct amount *list = amounts->list;

	assert(amounts->count <= RESOURCES_MAX);
	if (there) {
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
 * What amount_of() tells. Most of the time the first eight bytes decide, and behind a name there are zeros:
 * amount_add()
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
need_misses(const struct need *need, const struct amounts *all, const struct amounts *used)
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
	bool there;
	int at = place_of(amounts, name, &there);

	if (there)
		amounts->list[at].indexed = true;
}

/* ---- parts of single things ---- */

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
 * Puts them where the worker would: into the fullest thing that has room, which is that until it has none. False when
 * one finds none.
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

/* Whether so many things are enough for what is used in all, these parts of it among that. */
static bool
has_enough_units(const struct fractions *fractions, uint32_t of, int64_t things, int64_t in_all)
{
	int64_t used[INDICES_MAX] = { 0 };
	int shared = 0;

	for (int i = 0; i < fractions->count; i++) {
		const struct fraction *part = &fractions->list[i];

		if (part->of != of)
			continue;
		in_all -= part->amount * part->count;
		if (part->amount > UNIT)
			/* whole ones, and one more for the fraction */
			things -= (part->amount / UNIT + 1) * part->count;
	}
	things -= in_all / UNIT;
	for (int i = 0; i < fractions->count; i++)
		if (fractions->list[i].of == of && fractions->list[i].amount < UNIT &&
		    !place_fraction(used, (int)(things < INDICES_MAX ? things : INDICES_MAX), &fractions->list[i]))
			return false;
	while (shared < INDICES_MAX && used[shared])
		shared++;
	return shared <= things;
}

const char *
fractions_miss(const struct fractions *fractions, const struct need *need, const struct amounts *all,
    const struct amounts *used)
{
	struct fractions then;

	/* Mostly there are none, and this is asked for each task and worker: not all of the list is copied. */
	then.count = fractions->count;
	memcpy(then.list, fractions->list, (size_t)fractions->count * sizeof *then.list);
	fractions_count(&then, need, 1);
	for (int i = 0; i < need->resources.count && then.count; i++) {
		const struct amount *one = &need->resources.list[i];
		bool there;
		int at = place_of(all, one->name, &there);

		if (there && all->list[at].indexed &&
		    !has_enough_units(&then, name_hash(one->name), all->list[at].amount / UNIT,
			amount_of(used, one->name) + one->amount))
			return one->name;
	}
	return NULL;
}
