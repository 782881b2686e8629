/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cron_expr.h: when something is to be done again and again, as in crontab(5): "30 2 * * *", "@daily", "@every 90m".
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define CRON_EXPR_MAX 256 /* bytes of the text; all minutes of an hour in a list take 170 */
#define CRON_EXPR_WHY_SIZE 192

/*
 * Minutes, hours, days, months and weekdays are sets of bits: bit 5 of hours is five o'clock. Sunday is bit 0 alone.
 */
struct cron_expr {
	int64_t every_s; /* "@every": the multiples of it since 1970, UTC, and nothing below counts; else 0 */
	uint64_t minutes;
	uint32_t hours, days; /* bit 0 of days: the last day of the month */
	uint16_t months;
	uint8_t weekdays;
	bool either; /* day of month and day of week are both restricted: one of them is enough */
	bool each;   /* minute or hour begins with "*": see calendar.h */
	bool
	    no_such_date; /* why cron_expr_parse() has failed: the fields are valid, but name a date like 31 February */
};

/*
 * Reads five fields with lists, ranges, steps and names, @hourly, @daily, @midnight, @weekly, @monthly, @yearly,
 * @annually, or "@every 1h30m".
 *
 * "~" in a field stands for a fixed number, "10~20" for one from 10 to 20, "~/15" for every 15th from a fixed one on.
 * It is drawn from name, that of the schedule, so that it is the same on every machine and after every restart, and
 * another one for another schedule. Of the days of a month "~" takes one that each month has.
 *
 * From other dialects: "H", "H/15" and "H(10-20)" are the same as "~"; "?" in a day field is "*"; "5/10" is a step from
 * 5 to the end of the range; "L" is the last day of the month.
 *
 * False when there are no such times; then why says, for people, which field is wrong, and what would be right.
 */
bool cron_expr_parse(const char *text, const char *name, struct cron_expr *times, char why[CRON_EXPR_WHY_SIZE]);

/*
 * The first minute from local_s on that matches times (not "@every"). local_s counts seconds from 1970-01-01 00:00 in
 * local wall-clock time. A match comes within 40 years, as 29 February may have to be a Sunday.
 */
int64_t cron_expr_next(const struct cron_expr *times, int64_t local_s);
