/* SPDX-License-Identifier: Apache-2.0 */
/*
 * run_time.c: parses days and times in the time zone of a schedule.
 */
#include "config.h"

#include "cli/common/run_time.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/timestamp.h"
#include "base/words.h"
#include "cli/common/call.h"
#include "core/util/alloc.h"

#define DAY_MS 86400000LL

/* Returns the offset of the local time zone from UTC at a time, in milliseconds. */
static int64_t
local_offset_ms(int64_t wall_ms)
{
	const time_t seconds = (time_t)(wall_ms / 1000);
	struct tm tm = { 0 };

	localtime_r(&seconds, &tm);
	return (int64_t)tm.tm_gmtoff * 1000;
}

/* Returns the first or last time at which the local clock reads as at wall_ms. They differ if the clock moves back. */
static int64_t
choose_occurrence(int64_t wall_ms, bool last)
{
	const int64_t offset_ms = local_offset_ms(last ? wall_ms + DAY_MS : wall_ms - DAY_MS);
	const int64_t other_ms = wall_ms + local_offset_ms(wall_ms) - offset_ms;

	return local_offset_ms(other_ms) == offset_ms ? other_ms : wall_ms;
}

static int64_t
start_of_day(int64_t wall_ms)
{
	timestamp_parse("today", false, wall_ms, &wall_ms);
	return wall_ms;
}

static const char *
parse_local(const char *text, struct run_time *time)
{
	int64_t now_ms = cli_wall();
	int64_t wall_ms;
	char local[32];

	/* On a Tuesday, "last tuesday" is a week ago. */
	if (has_prefix(text, "last ")) {
		text += strlen("last ");
		now_ms = start_of_day(now_ms) - 1;
	}

	const char *clock = strchr(text, ':');
	const char *why = timestamp_parse(text, false, now_ms, &wall_ms);

	/* Only the zone shows whether such a time is the start of a day. */
	if (!why && !clock)
		why = timestamp_check_zone();
	if (why)
		return why;
	if (wall_ms <= 0)
		return "too early";

	*time = (struct run_time){ .start_ms = wall_ms, .end_ms = wall_ms + 1000 };
	memcpy(time->date, timestamp_format(wall_ms, false, local), sizeof time->date - 1);
	if (!clock && wall_ms == start_of_day(wall_ms)) {
		time->is_day = true;
		time->end_ms = start_of_day(wall_ms + DAY_MS * 3 / 2); /* not every day has 24 hours */
	} else if (clock && !strpbrk(clock, "Zz+-")) {
		/* Without an offset, the time may occur twice, and mktime() returns either occurrence. */
		time->start_ms = choose_occurrence(wall_ms, false);
		time->end_ms = choose_occurrence(wall_ms, true) + 1000;
	}
	return NULL;
}

/* NULL selects the zone of the machine. */
static void
select_zone(const char *zone)
{
	if (zone)
		setenv("TZ", zone, true);
	else
		unsetenv("TZ");
	tzset();
}

const char *
run_time_parse(const char *text, const char *zone, struct run_time *time)
{
	char *own_zone = getenv("TZ") ? xstrdup(getenv("TZ")) : NULL;

	select_zone(zone);
	const char *why = parse_local(text, time);

	select_zone(own_zone);
	free(own_zone);
	return why;
}
