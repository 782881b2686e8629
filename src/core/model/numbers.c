/* SPDX-License-Identifier: Apache-2.0 */
/*
 * numbers.c: parsing and formatting of sets of member numbers.
 */
#include "core/model/numbers.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/model/limits.h"

#define RANGE_SIZE sizeof ",4294967295-4294967295"

/* Parses a member number. Returns the rest of the text, or NULL if the number is missing or too large. */
static const char *
read_number(const char *text, uint32_t *number)
{
	const char *at = text;

	for (*number = 0; *at >= '0' && *at <= '9' && *number <= MEMBER_NUMBER_MAX; at++)
		*number = *number * 10 + (uint32_t)(*at - '0');
	return at > text && *number <= MEMBER_NUMBER_MAX ? at : NULL;
}

bool
numbers_read(const char **text, struct number_range *range)
{
	const char *at = read_number(*text, &range->first);

	range->last = range->first;
	range->step = 1;
	if (at && *at == '-' && (at = read_number(at + 1, &range->last)) && *at == ':')
		at = read_number(at + 1, &range->step);
	if (!at || range->last < range->first || range->step == 0 || (*at && (*at != ',' || !at[1])))
		return false;
	range->last -= (range->last - range->first) % range->step;
	*text = *at ? at + 1 : at;
	return true;
}

uint32_t
numbers_count(const char *text)
{
	struct number_range range;
	uint32_t count = 0;

	for (uint32_t lowest = 0; *text; lowest = range.last + 1) {
		if (!numbers_read(&text, &range) || range.first < lowest)
			return 0;
		count += (range.last - range.first) / range.step + 1;
	}
	return count;
}

bool
numbers_next(struct numbers *numbers, uint32_t *number)
{
	struct number_range *range = &numbers->range;

	if (range->step && range->first < range->last)
		range->first += range->step;
	else if (!*numbers->rest || !numbers_read(&numbers->rest, range))
		return false;
	*number = range->first;
	return true;
}

void
numbers_add(struct arena *arena, struct number_list *list, uint32_t first, uint32_t last)
{
	assert(first <= last && (!list->text || first > list->last));
	if (!list->text || first > list->last + 1) {
		list->range_at = list->len;
		list->first = first;
	}
	list->last = last;
	if (list->range_at + RANGE_SIZE > list->room) {
		list->room = 2 * (list->room + RANGE_SIZE);
		list->text = memcpy(arena_alloc(arena, list->room), list->text ? list->text : "", list->len);
	}
	list->len = list->range_at +
	    (size_t)snprintf(list->text + list->range_at, RANGE_SIZE, "%s%u", list->range_at ? "," : "", list->first);
	if (last > list->first)
		list->len += (size_t)snprintf(list->text + list->len, list->room - list->len, "-%u", last);
}
