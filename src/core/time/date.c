/* SPDX-License-Identifier: Apache-2.0 */
/*
 * date.c: calendar arithmetic, following Howard Hinnant's description of the civil date algorithms.
 */
#include "core/time/date.h"

#include <assert.h>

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
