/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zone.c: parsing and evaluation of POSIX TZ rules.
 */
#include "core/time/zone.h"

#include <string.h>

#include "core/util/date.h"

#define HOUR_S 3600
#define DAY_S 86400
#define OFFSET_HOURS_MAX 24 /* the limit in POSIX */
/*
 * The limit in zone files (RFC 8536). Israel's "Friday before the last Sunday" is written as a Thursday plus 26 hours.
 */
#define TIME_HOURS_MAX 167

/* ---- parsing ---- */

static bool
accept_char(const char **p, char c)
{
	if (**p != c)
		return false;
	(*p)++;
	return true;
}

/* Parses a decimal number. Returns false unless it is from min to max. */
static bool
read_number(const char **p, int min, int max, int *number)
{
	const char *from = *p;

	for (*number = 0; **p >= '0' && **p <= '9' && *number <= max; (*p)++)
		*number = *number * 10 + (**p - '0');
	return *p > from && *number >= min && *number <= max;
}

/* Skips a zone abbreviation, which is not needed: "CET", or letters, digits and signs in angle brackets. */
static bool
skip_abbreviation(const char **p)
{
	static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
	bool quoted = accept_char(p, '<');
	size_t len = strspn(*p, letters);

	while (quoted && (*p)[len] && strchr("0123456789+-", (*p)[len]))
		len += 1 + strspn(*p + len + 1, letters);
	*p += len;
	return len >= 3 && (!quoted || accept_char(p, '>'));
}

/* Parses [+-]hh[:mm[:ss]] into seconds. */
static bool
read_clock(const char **p, int hours_max, int *seconds)
{
	int hours, minutes = 0, rest = 0;
	bool minus = accept_char(p, '-');

	if (!minus)
		accept_char(p, '+');
	if (!read_number(p, 0, hours_max, &hours) ||
	    (accept_char(p, ':') &&
		(!read_number(p, 0, 59, &minutes) || (accept_char(p, ':') && !read_number(p, 0, 59, &rest)))))
		return false;
	*seconds = (hours * HOUR_S + minutes * 60 + rest) * (minus ? -1 : 1);
	return true;
}

static bool
read_date(const char **p, struct zone_date *date)
{
	bool valid;

	date->time_s = 2 * HOUR_S;
	date->form = 'n';
	if (accept_char(p, 'M')) {
		date->form = 'M';
		valid = read_number(p, 1, 12, &date->month) && accept_char(p, '.') &&
		    read_number(p, 1, 5, &date->week) && accept_char(p, '.') && read_number(p, 0, 6, &date->day);
	} else if (accept_char(p, 'J')) {
		date->form = 'J';
		valid = read_number(p, 1, 365, &date->day);
	} else {
		valid = read_number(p, 0, 365, &date->day);
	}
	return valid && (!accept_char(p, '/') || read_clock(p, TIME_HOURS_MAX, &date->time_s));
}

const char *
zone_parse(const char *rule, struct zone *zone)
{
	const char *p = rule;

	memset(zone, 0, sizeof *zone);
	if (strnlen(rule, ZONE_RULE_MAX + 1) > ZONE_RULE_MAX)
		return "longer than 95 bytes";
	memcpy(zone->rule, rule, strlen(rule));
	if (!skip_abbreviation(&p))
		return "expected a time zone abbreviation, such as CET or <+03>";
	if (!read_clock(&p, OFFSET_HOURS_MAX, &zone->standard_s))
		return "expected a UTC offset after the abbreviation, such as CET-1";
	zone->standard_s = -zone->standard_s; /* TZ offsets are positive west of Greenwich */
	if (!*p)
		return NULL;
	if (!skip_abbreviation(&p))
		return "invalid DST name after the UTC offset";
	zone->has_dst = true;
	zone->dst_s = -zone->standard_s - HOUR_S;
	if (*p && *p != ',' && !read_clock(&p, OFFSET_HOURS_MAX, &zone->dst_s))
		return "invalid UTC offset after the DST name";
	zone->dst_s = -zone->dst_s;
	if (!accept_char(&p, ',') || !read_date(&p, &zone->begin) || !accept_char(&p, ',') ||
	    !read_date(&p, &zone->end) || *p)
		return "expected the start and end of DST, such as ,M3.5.0,M10.5.0/3";
	return NULL;
}

bool
zone_add_exception(struct zone *zone, int64_t from_s, int64_t until_s, int offset_s)
{
	int64_t last_s = zone->exception_count > 0 ? zone->exceptions[zone->exception_count - 1].until_s : 0;

	if (zone->exception_count == ZONE_EXCEPTIONS_MAX || from_s < last_s || until_s <= from_s ||
	    offset_s <= -(OFFSET_HOURS_MAX + 1) * HOUR_S || offset_s >= (OFFSET_HOURS_MAX + 1) * HOUR_S)
		return false;
	zone->exceptions[zone->exception_count++] = (struct zone_exception){ from_s, until_s, offset_s };
	return true;
}

/* ---- lookup ---- */

/* Returns the UTC time of the clock change in a year. offset_s is the offset in effect before the change. */
static int64_t
transition_time(const struct zone_date *date, int64_t year, int offset_s)
{
	int64_t days;

	if (date->form == 'M') {
		const int64_t first = date_days(year, date->month, 1);
		int day = (date->day - date_weekday(first) + 7) % 7 + 7 * (date->week - 1);

		if (day >= date_month_days(year, date->month))
			day -= 7;
		days = first + day;
	} else if (date->form == 'J') {
		days = date_days(year, 1, date->day) + (date->day > 59 && date_month_days(year, 2) == 29);
	} else {
		days = date_days(year, 1, 1) + date->day;
	}
	return days * DAY_S + date->time_s - offset_s;
}

/* Returns the period that contains at_s according to the rule, ignoring exceptions. */
static struct zone_period
rule_at(const struct zone *zone, int64_t at_s)
{
	struct zone_period period = { INT64_MIN, INT64_MAX, zone->standard_s };
	int64_t year;
	int month, day;

	if (!zone->has_dst)
		return period;
	date_split(at_s / DAY_S, &year, &month, &day);
	/*
	 * Search the neighboring years too: a change can be up to a week outside its year, and daylight saving time can
	 * end in the year after it began.
	 */
	for (int64_t y = year - 2; y <= year + 2; y++) {
		const int64_t begin_s = transition_time(&zone->begin, y, zone->standard_s);
		int64_t end_s = transition_time(&zone->end, y, zone->dst_s);

		if (end_s < begin_s)
			end_s = transition_time(&zone->end, y + 1, zone->dst_s);
		if (at_s < begin_s) {
			period.until_s = begin_s;
			break;
		}
		if (at_s < end_s)
			return (struct zone_period){ begin_s, end_s, zone->dst_s };
		period.from_s = end_s;
	}
	return period;
}

struct zone_period
zone_at(const struct zone *zone, int64_t at_s)
{
	struct zone_period period = rule_at(zone, at_s);

	for (int i = 0; i < zone->exception_count; i++) {
		const struct zone_exception *exception = &zone->exceptions[i];

		if (at_s >= exception->until_s) {
			if (period.from_s < exception->until_s)
				period.from_s = exception->until_s;
		} else if (at_s >= exception->from_s) {
			return (struct zone_period){ exception->from_s, exception->until_s, exception->offset_s };
		} else if (period.until_s > exception->from_s) {
			period.until_s = exception->from_s;
		}
	}
	return period;
}
