/* SPDX-License-Identifier: Apache-2.0 */
/*
 * date.c: calendar arithmetic, following Howard Hinnant's description of the civil date algorithms, and the
 * parser for the times of RFC 3339.
 */
#include "core/util/date.h"

#include <assert.h>
#include <string.h>

#define FIRST_MS (-62167219200000LL) /* 0000-01-01T00:00:00.000Z */
#define LAST_MS 253402300799999LL    /* 9999-12-31T23:59:59.999Z */

#define ERA_DAYS 146097 /* days in 400 years, after which the calendar repeats */
#define ERA_1970 719468 /* days from 0000-03-01 to 1970-01-01 */

/* Internally, a year starts in March, so that the leap day is its last day. */
int64_t
date_days(int64_t year, int month, int day)
{
	year -= month <= 2;
	int64_t era = (year >= 0 ? year : year - 399) / 400;
	int64_t of_era = year - era * 400;
	int64_t of_year = (153 * (month + (month > 2 ? -3 : 9)) + 2) / 5 + day - 1;

	return era * ERA_DAYS + of_era * 365 + of_era / 4 - of_era / 100 + of_year - ERA_1970;
}

void
date_split(int64_t days, int64_t *year, int *month, int *day)
{
	int64_t shifted = days + ERA_1970;
	int64_t era = (shifted >= 0 ? shifted : shifted - (ERA_DAYS - 1)) / ERA_DAYS;
	int64_t of_era = shifted - era * ERA_DAYS;
	int64_t years = (of_era - of_era / 1460 + of_era / 36524 - of_era / 146096) / 365;
	int64_t of_year = of_era - (365 * years + years / 4 - years / 100);
	int64_t from_march = (5 * of_year + 2) / 153;

	*day = (int)(of_year - (153 * from_march + 2) / 5 + 1);
	*month = (int)(from_march < 10 ? from_march + 3 : from_march - 9);
	*year = years + era * 400 + (*month <= 2);
	assert(*month >= 1 && *month <= 12 && *day >= 1 && *day <= 31);
}

int
date_weekday(int64_t days)
{
	return (int)(((days + 4) % 7 + 7) % 7); /* 1970-01-01 was a Thursday */
}

int
date_month_days(int64_t year, int month)
{
	static const signed char days[] = { 31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31 };
	int leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);

	assert(month >= 1 && month <= 12);
	return days[month - 1] + (month == 2 ? leap : 0);
}

/* ---- RFC 3339 ---- */

static bool
is_digit(char c)
{
	return c >= '0' && c <= '9';
}

/* Advances *text past its first character if that is one of the choices. */
static bool
skip_one_of(const char **text, const char *choices)
{
	if (!**text || !strchr(choices, **text))
		return false;
	(*text)++;
	return true;
}

/* Parses exactly count digits, whose value is at most max. Like the following functions, advances *text. */
static bool
parse_digits(const char **text, int count, int max, int *number)
{
	*number = 0;
	for (; count > 0; count--, (*text)++) {
		if (!is_digit(**text))
			return false;
		*number = *number * 10 + (**text - '0');
	}
	return *number <= max;
}

static bool
parse_day(const char **text, int64_t *days)
{
	int year, month, day;

	if (!parse_digits(text, 4, 9999, &year) || !skip_one_of(text, "-"))
		return false;
	if (!parse_digits(text, 2, 12, &month) || month == 0 || !skip_one_of(text, "-"))
		return false;
	if (!parse_digits(text, 2, date_month_days(year, month), &day) || day == 0)
		return false;
	*days = date_days(year, month, day);
	return true;
}

static bool
parse_time_of_day(const char **text, int *ms)
{
	int hour, minute, second;

	if (!parse_digits(text, 2, 23, &hour) || !skip_one_of(text, ":"))
		return false;
	if (!parse_digits(text, 2, 59, &minute) || !skip_one_of(text, ":"))
		return false;
	if (!parse_digits(text, 2, 60, &second))
		return false;
	*ms = ((hour * 60 + minute) * 60 + second) * 1000;
	if (!skip_one_of(text, "."))
		return true;
	if (!is_digit(**text))
		return false;
	for (int unit_ms = 100; is_digit(**text); unit_ms /= 10, (*text)++)
		*ms += unit_ms * (**text - '0');
	return true;
}

static bool
parse_offset(const char **text, int *offset_minutes)
{
	const int sign = **text == '-' ? -1 : 1;
	int hours, minutes = 0;

	*offset_minutes = 0;
	if (skip_one_of(text, "Zz"))
		return true;
	if (!skip_one_of(text, "+-") || !parse_digits(text, 2, 23, &hours))
		return false;
	if (**text) {
		skip_one_of(text, ":");
		if (!parse_digits(text, 2, 59, &minutes))
			return false;
	}
	*offset_minutes = sign * (hours * 60 + minutes);
	return true;
}

bool
date_parse_time(const char *text, int64_t *wall_ms)
{
	int64_t days;
	int ms, offset_minutes;

	if (!parse_day(&text, &days) || !skip_one_of(&text, "Tt ") || !parse_time_of_day(&text, &ms))
		return false;
	if (!parse_offset(&text, &offset_minutes) || *text)
		return false;
	*wall_ms = (days * 24 * 60 - offset_minutes) * 60000 + ms;
	/* An offset can lead to a year that the format cannot express. */
	if (*wall_ms < FIRST_MS)
		*wall_ms = FIRST_MS;
	if (*wall_ms > LAST_MS)
		*wall_ms = LAST_MS;
	return true;
}
