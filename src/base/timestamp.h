/* SPDX-License-Identifier: Apache-2.0 */
/*
 * timestamp.h: parses and formats dates and times for the command line.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <time.h>

/*
 * Checks that this machine has the rules of the local time zone, which $TZ or /etc/localtime names. Without them,
 * libc silently uses UTC. Returns NULL, or an error text that is valid until the thread's next call of this function.
 */
const char *timestamp_check_zone(void);
/*
 * Reads a time in the past into *wall_ms: "now", a date ("2026-11-20 08:30:05", also with a T, without the seconds, or
 * without the time; "20261120"), a day ("today", "yesterday", "mon"), a time of day ("08:30", "5pm", "noon"), a day
 * followed by a time of day, or an age with a unit ("2h", "2 hours ago"). Weekdays and times of day mean their last
 * occurrence. Times are local unless utc is set or a date ends in "Z" or "+01:00". now_ms and *wall_ms are milliseconds
 * since 1970. Returns NULL, or an error text, which for a local time can be that of timestamp_check_zone(); *wall_ms is
 * then unchanged.
 */
const char *timestamp_parse(const char *text, bool utc, int64_t now_ms, int64_t *wall_ms);
/*
 * Like timestamp_parse(), for a time in the future. Weekdays and times of day mean their next occurrence, "tomorrow" is
 * accepted, and a duration counts from now ("2h", "+2h", "now + 2 hours"). A time in the past is an error.
 */
const char *timestamp_parse_next(const char *text, bool utc, int64_t now_ms, int64_t *wall_ms);
/* Returns whether a valid time is a date that ends with "Z" or an offset. If so, sets *offset_s, east of UTC. */
bool timestamp_find_offset(const char *text, int *offset_s);
/* Reads "08:30", "08:30:05", "5pm", "5:30 pm", "noon" or "midnight" into the hour, minute and second of *clock. */
bool timestamp_parse_time_of_day(const char *text, struct tm *clock);
/* Formats a time as "2026-11-20 08:30:05", followed by "Z" if utc is set. 0 becomes "-". Returns buffer. */
const char *timestamp_format(int64_t wall_ms, bool utc, char buffer[32]);
/* Returns -1, 0 or 1 if one is earlier than, equal to or later than other. */
int timestamp_compare(struct timespec one, struct timespec other);
