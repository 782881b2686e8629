/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes crontab(5) expressions and their next scheduled times in any time zone. The input has three lines: the
 * expression, a zone rule, and a number of minutes since 1970.
 */
#include <string.h>

#include "core/time/calendar.h"
#include "fuzz.h"

/* Cuts the line that text begins with; returns what is behind it. */
static char *
cut(char *text)
{
	char *end = strchr(text, '\n');

	if (!end)
		return text + strlen(text);
	*end = '\0';
	return end + 1;
}

/* From wherever one asks, the same instants come. */
static void
follow(const struct cron_expr *times, const struct zone *zone, int64_t after_s)
{
	for (int i = 0; i < 20; i++) {
		const int64_t next_s = calendar_next(times, zone, after_s);

		MUST(next_s > after_s);
		if (next_s == CALENDAR_NEVER)
			return;
		MUST(calendar_next(times, zone, next_s - 1) == next_s);
		MUST(calendar_next(times, zone, after_s + (next_s - after_s) / 2) == next_s);
		after_s = next_s;
	}
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = fuzz_text(data, size), *rule = cut(text), *number = cut(rule), why[CRON_EXPR_WHY_SIZE];
	struct cron_expr times;
	struct zone zone;

	const bool right = cron_expr_parse(text, "name", &times, why);
	MUST(right == !*why && fuzz_harmless(why, strlen(why), ""));
	if (right) {
		MUST(times.never || times.every_s > 0 ||
		    (times.minutes && times.hours && times.days && times.months && times.weekdays));
		if (zone_parse(rule, &zone))
			zone_parse("CET-1CEST,M3.5.0,M10.5.0/3", &zone);
		MUST(!times.never || calendar_next(&times, &zone, 0) == CALENDAR_NEVER);
		follow(&times, &zone, (int64_t)(strtoul(number, NULL, 10) % 100000000) * 60);
	}
	free(text);
	return 0;
}
