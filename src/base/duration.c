/* SPDX-License-Identifier: Apache-2.0 */
/*
 * duration.c: parses and formats durations.
 */
#include "config.h"

#include "base/duration.h"

#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#define SECOND 1000LL
#define MINUTE (60 * SECOND)
#define HOUR (60 * MINUTE)
#define DAY (24 * HOUR)
#define LONGEST (100LL * 366 * DAY) /* 100 years: more is surely a typo, and sums cannot overflow */

static const struct unit {
	const char *word;
	int64_t ms;
	const char *aliases[4];
} units[] = {
	{ "d", DAY, { "day", "days" } },
	{ "h", HOUR, { "hr", "hrs", "hour", "hours" } },
	{ "m", MINUTE, { "min", "mins", "minute", "minutes" } },
	{ "s", SECOND, { "sec", "secs", "second", "seconds" } },
	{ "ms", 1, { "msec" } },
};

#define UNITS ((int)(sizeof units / sizeof units[0]))

static bool
is_digit(char c)
{
	return c >= '0' && c <= '9';
}

/*
 * Parses a decimal number at *at and advances *at. Returns false if there are no digits or the value exceeds LONGEST.
 */
static bool
read_number(const char **at, int64_t *value)
{
	const char *p = *at;
	int64_t sum = 0;

	if (!is_digit(*p))
		return false;
	for (; is_digit(*p); p++) {
		sum = sum * 10 + (*p - '0');
		if (sum > LONGEST)
			return false;
	}
	*at = p;
	*value = sum;
	return true;
}

/* Parses "HH:MM:SS", or Slurm's "D-HH", "D-HH:MM" and "D-HH:MM:SS". Returns NULL or an error text. */
static const char *
parse_clock(const char *text, int64_t *ms)
{
	static const char malformed[] = "not of the form HH:MM:SS or D-HH:MM:SS";
	const bool has_days = strchr(text, '-') != NULL;
	int64_t days = 0, part[3] = { 0 };
	const char *p = text;
	int count = 0;

	if (has_days && (!read_number(&p, &days) || *p++ != '-'))
		return malformed;
	while (count < 3 && (count == 0 || *p == ':')) {
		p += count > 0;
		if (!read_number(&p, &part[count++]))
			return malformed;
	}
	if (*p || (!has_days && count < 3))
		return malformed;
	if (part[1] > 59 || part[2] > 59)
		return "minutes and seconds in HH:MM:SS must be at most 59";
	if (has_days && part[0] > 23)
		return "hours in D-HH:MM:SS must be at most 23";
	if (part[0] > LONGEST / HOUR - 1 || days > LONGEST / DAY - 1)
		return "too long";
	*ms = days * DAY + part[0] * HOUR + part[1] * MINUTE + part[2] * SECOND;
	return NULL;
}

static bool
is_word(const char *word, const char *text, size_t len)
{
	return word && strlen(word) == len && memcmp(word, text, len) == 0;
}

static const struct unit *
find_unit(const char *text, size_t len)
{
	for (const struct unit *unit = units; unit < units + UNITS; unit++) {
		if (is_word(unit->word, text, len))
			return unit;
		for (size_t i = 0; i < sizeof unit->aliases / sizeof *unit->aliases; i++)
			if (is_word(unit->aliases[i], text, len))
				return unit;
	}
	return NULL;
}

const char *
duration_parse(const char *text, int64_t *ms)
{
	const char *p = text;
	int64_t sum = 0, last = INT64_MAX;

	if (*text == '\0')
		return "empty";
	if (strchr(text, ':') || (is_digit(*text) && strchr(text, '-')))
		return parse_clock(text, ms);
	while (*p) {
		int64_t count, unit_ms = SECOND;

		if (!is_digit(*p))
			return "expected whole numbers with the units d, h, m, s, ms";
		if (!read_number(&p, &count))
			return "too long";
		if (p[0] == ' ' && p[1] >= 'a' && p[1] <= 'z')
			p++;
		size_t len = strspn(p, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ");
		if (len) {
			const struct unit *unit = find_unit(p, len);

			if (!unit)
				return "unknown unit (d, h, m, s, ms)";
			unit_ms = unit->ms;
			p += len;
			if (p[0] == ' ' && is_digit(p[1]))
				p++;
		} else if (*p) {
			return "expected whole numbers with the units d, h, m, s, ms";
		} else if (last != INT64_MAX) {
			return "the last number has no unit"; /* only a lone number defaults to seconds */
		}
		if (unit_ms >= last)
			return "write each unit once, the largest first";
		last = unit_ms;
		if (count > LONGEST / unit_ms)
			return "too long";
		sum += count * unit_ms;
	}
	if (sum > LONGEST)
		return "too long";
	*ms = sum;
	return NULL;
}

/* Formats ms with at most limit consecutive units, from the largest non-zero unit down to smallest. */
static const char *
format_units(int64_t ms, int limit, const struct unit *smallest, char buffer[DURATION_SIZE])
{
	size_t used = 0;
	bool negative = ms < 0;
	uint64_t rest = negative ? -(uint64_t)ms : (uint64_t)ms;

	if (negative)
		buffer[used++] = '-';
	buffer[used] = '\0';
	for (const struct unit *unit = units; unit <= smallest && limit > 0; unit++) {
		uint64_t count = rest / (uint64_t)unit->ms;

		rest %= (uint64_t)unit->ms;
		if (count) {
			used +=
			    (size_t)snprintf(buffer + used, DURATION_SIZE - used, "%" PRIu64 "%s", count, unit->word);
			if (used >= DURATION_SIZE)
				break;
		}
		if (count || used > (negative ? 1 : 0))
			limit--;
	}
	if (used == (negative ? 1 : 0))
		snprintf(buffer, DURATION_SIZE, "0s");
	return buffer;
}

const char *
duration_exact(int64_t ms, char buffer[DURATION_SIZE])
{
	return format_units(ms, UNITS, &units[UNITS - 1], buffer);
}

const char *
duration_short(int64_t ms, char buffer[DURATION_SIZE])
{
	bool negative = ms < 0;
	uint64_t size = negative ? -(uint64_t)ms : (uint64_t)ms;

	if (size < (uint64_t)SECOND)
		return format_units(ms, 1, &units[UNITS - 1], buffer);
	return format_units(ms, size < HOUR ? 1 : 2, &units[UNITS - 2], buffer);
}

const char *
duration_age(int64_t ms, char buffer[DURATION_SIZE])
{
	return duration_short(ms < SECOND ? 0 : ms, buffer);
}

const char *
duration_clock(int64_t ms, char buffer[DURATION_SIZE])
{
	int64_t seconds = ms < 0 ? 0 : ms / SECOND;

	if (seconds >= 3600)
		snprintf(buffer, DURATION_SIZE, "%" PRId64 ":%02d:%02d", seconds / 3600, (int)(seconds / 60 % 60),
		    (int)(seconds % 60));
	else
		snprintf(buffer, DURATION_SIZE, "%d:%02d", (int)(seconds / 60), (int)(seconds % 60));
	return buffer;
}
