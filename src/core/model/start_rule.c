/* SPDX-License-Identifier: Apache-2.0 */
/*
 * start_rule.c: translation of a start rule into conditions.
 */
#include "core/model/start_rule.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "core/util/date.h"

#define DAY_MS 86400000LL

char *
start_rule_copy(const struct start_rule *when, struct start_rule *copy)
{
	const char **strings[] = { &copy->after, &copy->after_any, &copy->after_fail, &copy->on, &copy->drain,
		&copy->turn, NULL };
	size_t size = 1;

	*copy = *when;
	for (int i = 0; strings[i]; i++)
		size += *strings[i] ? strlen(*strings[i]) + 1 : 0;
	char *memory = xmalloc(size), *to = memory;
	for (int i = 0; strings[i]; i++)
		if (*strings[i]) {
			*strings[i] = strcpy(to, *strings[i]);
			to += strlen(to) + 1;
		}
	return memory;
}

static int
count_ids(const char *ids)
{
	int count = ids != NULL;

	for (; ids && *ids; ids++)
		count += *ids == ',';
	return count;
}

static bool
has_condition(const struct condition *list, int count, const struct condition *condition)
{
	for (int i = 0; i < count; i++)
		if (condition_same(&list[i], condition))
			return true;
	return false;
}

/* Appends one condition for each of the comma-separated ids, omitting duplicates. */
static void
add_ids(struct arena *arena, struct condition *list, int *count, enum condition_kind kind, const char *ids)
{
	for (const char *end; ids; ids = *end ? end + 1 : NULL) {
		end = ids + strcspn(ids, ",");
		list[*count] = (struct condition){ kind, 0, arena_copy(arena, ids, (size_t)(end - ids)) };
		*count += !has_condition(list, *count, &list[*count]);
	}
}

int
start_rule_conditions(struct arena *arena, const struct start_rule *when, int64_t submitted_ms,
    const struct condition **conditions)
{
	const int64_t at_ms = when->in_ms ? submitted_ms + when->in_ms : when->at_ms;
	const int max_count = 6 + count_ids(when->after) + count_ids(when->after_any) + count_ids(when->after_fail);
	struct condition *list = arena_alloc(arena, (size_t)max_count * sizeof *list);
	int count = 0;

	*conditions = list;
	if (when->hold)
		list[count++] = (struct condition){ CONDITION_HOLD, 0, NULL };
	if (at_ms) /* even if the time seems to have passed, because the submitter's clock may be ahead */
		list[count++] = (struct condition){ CONDITION_AT, at_ms, NULL };
	if (when->by_ms)
		list[count++] = (struct condition){ CONDITION_START_BY, when->by_ms, NULL };
	if (when->on)
		list[count++] = (struct condition){ CONDITION_ON, 0, arena_string(arena, when->on) };
	if (when->drain)
		list[count++] = (struct condition){ CONDITION_DRAIN, 0, arena_string(arena, when->drain) };
	if (when->turn)
		list[count++] = (struct condition){ CONDITION_TURN, 0, arena_string(arena, when->turn) };
	add_ids(arena, list, &count, CONDITION_AFTER, when->after);
	add_ids(arena, list, &count, CONDITION_AFTER_ANY, when->after_any);
	add_ids(arena, list, &count, CONDITION_AFTER_FAIL, when->after_fail);
	assert(count <= max_count);
	return count;
}

const char *
start_rule_time(struct arena *arena, int64_t time_ms)
{
	const int second = (int)(time_ms % DAY_MS / 1000);
	int64_t year;
	int month, day;

	date_split(time_ms / DAY_MS, &year, &month, &day);
	return arena_printf(arena, "%lld-%02d-%02dT%02d:%02d:%02dZ", (long long)year, month, day, second / 3600,
	    second / 60 % 60, second % 60);
}

const char *
start_rule_expired(struct arena *arena, int64_t by_ms)
{
	return arena_printf(arena, "not started by %s", start_rule_time(arena, by_ms));
}
