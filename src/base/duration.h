/* SPDX-License-Identifier: Apache-2.0 */
/*
 * duration.h: parses and formats durations.
 */
#pragma once

#include <stdint.h>

#define DURATION_SIZE 32 /* buffer size for the formatting functions, which return their buffer */

/*
 * Parses "90" (seconds), "90s", "500ms", "1h30m", "2d", "5min", "1 hour 30 minutes", "HH:MM:SS" or Slurm's
 * "D-HH[:MM[:SS]]" into *ms. Units must be in descending order, each at most once. Returns NULL on success. Otherwise
 * returns a static error text and leaves *ms unchanged.
 */
const char *duration_parse(const char *text, int64_t *ms);

/*
 * Formats a duration exactly, as duration_parse() accepts it: "1h30m", "500ms", "0s". Negative values get a minus sign.
 */
const char *duration_exact(int64_t ms, char buffer[DURATION_SIZE]);
/* Formats a duration for a table column, truncated to at most two units: "40s", "2m", "1h12m", "3d4h". */
const char *duration_short(int64_t ms, char buffer[DURATION_SIZE]);
/* Like duration_short(), for an age. Values below one second, including negative ones from clock skew, become "0s". */
const char *duration_age(int64_t ms, char buffer[DURATION_SIZE]);
/* Formats an elapsed time like a stopwatch: "0:12", "1:48", "1:02:03". */
const char *duration_clock(int64_t ms, char buffer[DURATION_SIZE]);
