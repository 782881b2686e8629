/* SPDX-License-Identifier: Apache-2.0 */
/*
 * time.c: formats and parses the timestamps of records.
 */
#include "codec/time.h"

#include <string.h>

#include "core/util/date.h"

#define DAY_MS 86400000LL
#define YEAR_0_DAY (-719528LL) /* days from 1970-01-01 to 0000-01-01, proleptic Gregorian */
#define YEAR_10000_DAY 2932897LL

/*
 * Writes value as width decimal digits, followed by separator, and returns the end. Every result contains several
 * times, and snprintf() is too slow for them.
 */
static char *
put_digits(char *to, int value, int width, char separator)
{
	for (int i = width - 1; i >= 0; i--, value /= 10)
		to[i] = (char)('0' + value % 10);
	to[width] = separator;
	return to + width + 1;
}

void
time_write(int64_t wall_ms, char buffer[25])
{
	int64_t days = wall_ms / DAY_MS - (wall_ms % DAY_MS < 0);
	int64_t year;
	int ms = (int)(wall_ms % DAY_MS), month, day;

	if (ms < 0)
		ms += (int)DAY_MS;

	/*
	 * Write a year that does not have four digits as 1970, so that the record stays parsable despite a wrong clock.
	 */
	if (days < YEAR_0_DAY || days >= YEAR_10000_DAY)
		days = ms = 0;
	date_split(days, &year, &month, &day);
	char *end = put_digits(buffer, (int)year, 4, '-');
	end = put_digits(end, month, 2, '-');
	end = put_digits(end, day, 2, 'T');
	end = put_digits(end, ms / 3600000, 2, ':');
	end = put_digits(end, ms / 60000 % 60, 2, ':');
	end = put_digits(end, ms / 1000 % 60, 2, '.');
	end = put_digits(end, ms % 1000, 3, 'Z');
	*end = '\0';
}

bool
time_parse(const char *text, int64_t *wall_ms)
{
	char canonical[25];
	int64_t parsed_ms;

	if (!date_parse_time(text, &parsed_ms))
		return false;
	time_write(parsed_ms, canonical);
	if (strcmp(text, canonical) != 0)
		return false;
	*wall_ms = parsed_ms;
	return true;
}
