/* SPDX-License-Identifier: Apache-2.0 */
/*
 * numbers.h: sets of member numbers as text: ascending ranges with an optional step, such as "1,5-9,20-100:5".
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/util/arena.h"

struct number_range {
	uint32_t first, last, step; /* both ends are included */
};

/*
 * Reads the first range of *text, and advances *text to the next one. Returns false, and leaves *text unchanged, at the
 * end of the text or if the range is malformed, descends or exceeds MEMBER_NUMBER_MAX.
 */
bool numbers_read(const char **text, struct number_range *range);
/* Returns how many numbers the text names, or 0 if it is empty or malformed, or if its ranges do not ascend. */
uint32_t numbers_count(const char *text);

/* An iterator. Initialize it with { .rest = text }. */
struct numbers {
	const char *rest;
	struct number_range range; /* the remainder of the current range */
};

/* Sets *number to the next number. Returns false if there is none. */
bool numbers_next(struct numbers *numbers, uint32_t *number);

/* Builds the text for a set. A zeroed struct is the empty set. */
struct number_list {
	char *text; /* NULL while the set is empty */
	size_t len, room;
	size_t range_at; /* the offset of the last range in text */
	uint32_t first, last;
};

/* Adds the numbers from first to last, which must be above all earlier ones. The text is in arena. */
void numbers_add(struct arena *arena, struct number_list *list, uint32_t first, uint32_t last);
