/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zone.h: time zones. A zone is a rule in the format of the POSIX TZ variable, such as "CET-1CEST,M3.5.0,M10.5.0/3",
 * plus exceptions: periods in which the rule does not apply, as during Ramadan in Morocco. A record that needs a zone
 * contains all of this, because the zone files of two machines may differ.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define ZONE_NAME_MAX 63       /* "America/Argentina/ComodRivadavia" */
#define ZONE_RULE_MAX 95       /* the longest rule in the zone files has 44 bytes */
#define ZONE_EXCEPTIONS_MAX 16 /* Morocco has 13 until 2038 */

/*
 * The yearly date and time of a clock change. time_s may be from -167 to 167 hours after midnight, and may thus fall on
 * another day.
 */
struct zone_date {
	char form;            /* 'M' (month, week, day), 'J' (ignoring the leap day) or 'n' (counting it) */
	int month, week, day; /* M: weekday "day" of week 1-5 (5 = last); J, n: day of the year from 1 or 0 */
	int time_s;
};

struct zone_exception {
	int64_t from_s, until_s; /* since 1970, UTC; until_s is exclusive */
	int offset_s;
};

/* A time zone. Offsets are seconds ahead of UTC: 3600 for Berlin in winter. */
struct zone {
	char name[ZONE_NAME_MAX + 1]; /* set only by schedule_calendar() */
	char rule[ZONE_RULE_MAX + 1]; /* the text that was parsed */
	int standard_s, dst_s;
	bool has_dst; /* daylight saving time applies from begin to end, which may be in the next year */
	struct zone_date begin, end;
	struct zone_exception exceptions[ZONE_EXCEPTIONS_MAX]; /* sorted by time */
	int exception_count;
};

/* A period with a constant UTC offset. Adjacent periods may have the same offset. */
struct zone_period {
	int64_t from_s, until_s; /* until_s is exclusive; INT64_MIN and INT64_MAX = unbounded */
	int offset_s;
};

/* Parses a rule into a zone without exceptions. Returns NULL on success, or a static error message. */
const char *zone_parse(const char *rule, struct zone *zone);
/*
 * Appends an exception. Returns false and adds nothing if it is out of order, there are too many, or the offset is
 * invalid.
 */
bool zone_add_exception(struct zone *zone, int64_t from_s, int64_t until_s, int offset_s);
/* Returns the period that contains at_s (seconds since 1970, UTC). */
struct zone_period zone_at(const struct zone *zone, int64_t at_s);
