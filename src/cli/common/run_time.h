/* SPDX-License-Identifier: Apache-2.0 */
/*
 * run_time.h: reads the time by which a user names the run of a schedule, in --date and in NAME@WHEN.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* A whole day, or a time. A time that occurs twice because the clock moves back covers both occurrences. */
struct run_time {
	bool is_day;
	int64_t start_ms, end_ms; /* since 1970; the end is not included */
	char date[sizeof "2026-12-24"];
};

/*
 * Parses text such as "2026-12-24 02:30" or "last tue" in a zone such as "Europe/Berlin". Returns NULL, or an error
 * text as timestamp_parse() does. Changes TZ temporarily, so only the main thread may call it.
 */
const char *run_time_parse(const char *text, const char *zone, struct run_time *time);
