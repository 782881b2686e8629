/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_numbers.c: checks ranges without visiting their numbers.
 */
#include "codec/json_numbers.h"

#include <jansson.h>

#include "core/model/limits.h"
#include "core/model/numbers.h"

/* The lists that have been checked so far. */
struct sequence {
	uint32_t count;
	uint32_t lowest; /* the lowest number that may follow */
};

static bool
extend_sequence(struct sequence *sequence, const char *numbers)
{
	struct number_range range;

	do {
		if (!numbers_read(&numbers, &range) || range.first < sequence->lowest)
			return false;
		sequence->count += (range.last - range.first) / range.step + 1;
		sequence->lowest = range.last + 1;
	} while (*numbers);
	return sequence->count <= JOB_SIZE_MAX;
}

bool
member_list_ok(const char *numbers)
{
	struct sequence sequence = { 0 };

	return !numbers || extend_sequence(&sequence, numbers);
}

bool
member_rows_ok(const json_t *rows)
{
	struct sequence sequence = { 0 };

	for (size_t i = 0; i < json_array_size(rows); i++) {
		const char *numbers = json_string_value(json_object_get(json_array_get(rows, i), "numbers"));

		if (!numbers || !extend_sequence(&sequence, numbers))
			return false;
	}
	return true;
}

bool
member_shared_lists_ok(const json_t *shared)
{
	const char *unstored = json_string_value(json_object_get(shared, "unstored_after_any"));

	/* This list also covers the gaps between members, so only its order bounds it. */
	if (unstored && numbers_count(unstored) == 0)
		return false;
	return member_list_ok(json_string_value(json_object_get(shared, "left_out")));
}

const json_t *
member_table_of(const json_t *entry)
{
	const json_t *table = json_object_get(json_object_get(entry, "lineage"), "digests");

	if (json_array_size(table) > LINEAGE_ROWS_MAX || !member_rows_ok(table))
		return NULL;
	return table;
}
