/* SPDX-License-Identifier: Apache-2.0 */
/*
 * date.h: conversion between day numbers and dates of the proleptic Gregorian calendar. C has no portable inverse of
 * gmtime().
 */
#pragma once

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
