/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Prints the results of the core's calendar, for tests/sim/calendar to compare.
 *
 * usage: calendar_year BEGIN MINUTES < LINES
 *
 * The input line "ZONE TIMES" produces one byte per minute from BEGIN, which is 1 if a run is due. The line "ZONE"
 * produces a line with the zone's transitions from 2026 to 2037, each as seconds since 1970, a colon, and the new
 * offset.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/time/calendar.h"
#include "lib/methods/schedule/zones.h"

static void
print_changes(const struct zone *zone)
{
	const int64_t end_s = 2145916800;

	for (int64_t at_s = 1767225600; at_s < end_s; at_s = zone_at(zone, at_s).until_s)
		printf("%" PRId64 ":%d ", at_s, zone_at(zone, at_s).offset_s);
	putchar('\n');
}

static void
print_minutes(const struct cron_expr *times, const struct zone *zone, int64_t begin_s, size_t count)
{
	char *minutes = calloc(1, count);
	const int64_t end_s = begin_s + 60 * (int64_t)count;

	for (int64_t at_s = begin_s - 1, next_s; (next_s = calendar_next(times, zone, at_s)) < end_s; at_s = next_s) {
		if (next_s <= at_s)
			abort();
		minutes[(next_s - begin_s) / 60] += next_s % 60 == 0 ? 1 : 2;
	}
	fwrite(minutes, 1, count, stdout);
	free(minutes);
}

int
main(int argc, char **argv)
{
	char line[512];

	if (argc != 3)
		return 2;
	while (fgets(line, sizeof line, stdin)) {
		struct zone zone;
		struct cron_expr times;
		char why[CRON_EXPR_WHY_SIZE];

		line[strcspn(line, "\n")] = '\0';
		char *text = line + strcspn(line, " ");
		const bool both = *text == ' ';
		*text = '\0';
		const char *wrong = zones_read(line, &zone);
		if (!wrong && both && !cron_expr_parse(text + 1, "nightly", &times, why))
			wrong = why;
		if (wrong) {
			fprintf(stderr, "%s %s: %s\n", line, both ? text + 1 : "", wrong);
			return 1;
		}
		if (both)
			print_minutes(&times, &zone, strtoll(argv[1], NULL, 10), strtoul(argv[2], NULL, 10));
		else
			print_changes(&zone);
		fflush(stdout);
	}
	return 0;
}
