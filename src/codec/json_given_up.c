/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_given_up.c: recognizes the members that a retry has given up; see json_given_up.h.
 */
#include "codec/json_given_up.h"

#include <jansson.h>
#include <string.h>

#include "codec/json_fields.h"
#include "codec/json_numbers.h"
#include "codec/path.h"
#include "core/model/numbers.h"
#include "core/util/utf8.h"

#define NAMES_BYTES_MAX 200 /* longer lists of names are cut, so that they fit into a message */

static bool
is_marker(const char *description)
{
	return description && strcmp(description, GIVEN_UP_DESCRIPTION) == 0;
}

bool
given_up_is_task(const json_t *task)
{
	return json_is_true(json_object_get(task, "noop")) &&
	    is_marker(json_string_value(json_object_get(task, "description")));
}

bool
given_up_is_result(const struct rec_result *result)
{
	return result->outcome.state == STATE_DONE && !result->command && is_marker(result->description) &&
	    token_is_member(result->id.token, NULL, NULL);
}

/* Returns a new array with the objects "given_up" in the lineage. It is empty if their numbers are invalid. */
static json_t *
find_records(const json_t *entry)
{
	const json_t *kept = json_object_get(json_object_get(entry, "lineage"), "kept");
	json_t *records = json_array();

	for (size_t i = 0; i < json_array_size(kept); i++) {
		json_t *record = json_object_get(json_array_get(kept, i), "given_up");

		if (record)
			json_array_append(records, record);
	}

	if (!member_rows_ok(records))
		json_array_clear(records);
	return records;
}

/* Returns the texts that the records have under a key, with separators between them, or NULL if there are none. */
static const char *
join_records(struct arena *arena, const json_t *entry, const char *key, const char *separator)
{
	json_auto_t *records = find_records(entry);
	struct text joined = { .arena = arena };

	for (size_t i = 0; i < json_array_size(records); i++) {
		const char *part = json_string_value(json_object_get(json_array_get(records, i), key));

		if (i > 0)
			text_append(&joined, separator);
		text_append(&joined, part ? part : "?");
	}
	return joined.data;
}

uint32_t
given_up_count(const json_t *entry)
{
	json_auto_t *records = find_records(entry);
	uint32_t count = 0;

	for (size_t i = 0; i < json_array_size(records); i++)
		count += numbers_count(json_string_value(json_object_get(json_array_get(records, i), "numbers")));
	return count;
}

const char *
given_up_shorten_names(struct arena *arena, const char *names)
{
	char head[NAMES_BYTES_MAX + 1];

	if (!names || strlen(names) <= NAMES_BYTES_MAX)
		return names;
	utf8_copy(names, strlen(names), head, sizeof head);
	return arena_printf(arena, "%s...", head);
}

const char *
given_up_format_names(struct arena *arena, const json_t *entry)
{
	return given_up_shorten_names(arena, join_records(arena, entry, "names", ", "));
}

const char *
given_up_list_numbers(struct arena *arena, const json_t *entry)
{
	return join_records(arena, entry, "numbers", ",");
}
