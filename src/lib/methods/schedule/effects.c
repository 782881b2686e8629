/* SPDX-License-Identifier: Apache-2.0 */
/*
 * effects.c: finds the runs that keep an old definition, and the days that a change of the times leaves without a run.
 */
#include "config.h"

#include "lib/methods/schedule/effects.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/words.h"
#include "lib/handle/connect.h"
#include "lib/methods/schedule/record.h"
#include "lib/reader/schedule_table.h"

#define DAY_SECONDS 86400
/* The fields of a schedule that are no part of its task or job. */
#define SETTINGS "times zone overlap catch_up start_within follows"

static bool
has_field_of_definition(const json_t *fields)
{
	EACH_ITEM (field, fields)
		if (!has_word(SETTINGS, json_string_value(field)))
			return true;
	return false;
}

/* Returns the local day of a time, counted from 1970. */
static int64_t
day_of(const struct calendar *calendar, int64_t at_s)
{
	return schedule_day(&calendar->zone, at_s * 1000);
}

static int64_t
find_next_day(const struct calendar *calendar, int64_t now_s)
{
	const int64_t next_s = calendar_next(&calendar->times, &calendar->zone, now_s);

	if (next_s == CALENDAR_NEVER)
		return INT64_MAX;
	return day_of(calendar, next_s);
}

static bool
has_row_on(const struct rec_cursor *table, const struct calendar *calendar, int64_t day)
{
	for (int i = 0; i < table->run_count; i++)
		if (table->runs[i].trigger != RUN_MANUAL && day_of(calendar, table->runs[i].at_ms / 1000) == day)
			return true;
	return false;
}

/* Returns the last scheduled time of a day, or 0. */
static int64_t
find_last_time_ms(const struct calendar *calendar, int64_t day)
{
	const int64_t local_end_s = (day + 1) * DAY_SECONDS - 1;
	/* The UTC offset depends on the time that is sought, so a first estimate selects it. */
	const int64_t about_end_s = local_end_s - zone_at(&calendar->zone, local_end_s).offset_s;
	const int64_t end_s = local_end_s - zone_at(&calendar->zone, about_end_s).offset_s;
	const int64_t last_s = calendar_latest(&calendar->times, &calendar->zone, end_s);

	return day_of(calendar, last_s) == day ? last_s * 1000 : 0;
}

/* After a change of the zone, today can have two dates. */
static void
add_days_without_run(struct zkq_call *call, const struct rec_cursor *table, const struct calendar *old,
    const struct calendar *new)
{
	const int64_t now_s = ensemble_clock_now(call->handle) / 1000;
	const int64_t today = MAX(day_of(old, now_s), day_of(new, now_s));

	for (int64_t day = find_next_day(old, now_s); day <= today && day < find_next_day(new, now_s); day++) {
		if (has_row_on(table, old, day))
			continue;

		json_t *item = add_value(ensure_array(call->reply, "days_without_run"), json_object());

		put_format(item, "date", "%.10s", start_rule_time(&call->arena, day * DAY_SECONDS * 1000));
		put_zoned_time(item, "scheduled_time", find_last_time_ms(new, day), &new->zone);
	}
}

int
describe_effects(struct zkq_call *call, const char *queue, const char *name, const json_t *old)
{
	const bool is_redefined = has_field_of_definition(json_object_get(call->reply, "changes")) ||
	    has_field_of_definition(json_object_get(call->reply, "removed_fields"));
	struct waiting_tries waiting = { 0 };
	struct loaded_schedule schedule;
	struct calendar before, after;
	int error = ZKQ_OK;

	if (is_redefined)
		error = waiting_tries_read(call, queue, &waiting);
	if (error == ZKQ_OK)
		error = schedule_load(call, queue, name, &schedule);
	if (error == ZKQ_OK && is_redefined)
		list_unfinished(&schedule.table, &waiting, name, 0, ensure_array(call->reply, "unfinished"));
	free(waiting.list);
	if (error == ZKQ_OK && schedule_parse_calendar(name, old, &before) &&
	    schedule_parse_calendar(name, json_object_get(call->reply, "schedule"), &after))
		add_days_without_run(call, &schedule.table, &before, &after);
	return error;
}
