/* SPDX-License-Identifier: Apache-2.0 */
/*
 * date.h: conversion between day numbers and dates of the proleptic Gregorian calendar. C has no portable inverse of
 * gmtime(). All functions are thread-safe.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/*
 * Returns the number of days from 1970-01-01 to a date; negative for earlier dates. month is 1 to 12. day may be
 * outside the month: 0 is the last day of the previous month.
 */
int64_t date_days(int64_t year, int month, int day);
/* Converts days since 1970-01-01 to a date; the inverse of date_days(). */
void date_split(int64_t days, int64_t *year, int *month, int *day);
/* Returns the weekday for days since 1970-01-01, from 0 (Sunday) to 6. */
int date_weekday(int64_t days);
/* Returns the number of days in a month, 28 to 31. */
int date_month_days(int64_t year, int month);
/*
 * Parses any time of RFC 3339 into milliseconds since 1970. Also accepts a space for the T, and the offsets +01 and
 * +0100 of ISO 8601. Digits beyond the milliseconds are ignored, and a leap second counts as the following second. The
 * result is clamped to the years 0 to 9999 in UTC. Returns false, and leaves *wall_ms unchanged, for other text.
 */
bool date_parse_time(const char *text, int64_t *wall_ms);
