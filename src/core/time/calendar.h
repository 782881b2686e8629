/* SPDX-License-Identifier: Apache-2.0 */
/*
 * calendar.h: computes scheduled times from a cron expression and a time zone. The result is the same on all machines.
 */
#pragma once

#include <stdint.h>

#include "core/time/cron_expr.h"
#include "core/time/zone.h"

#define CALENDAR_NEVER INT64_MAX

/*
 * Returns the first scheduled time after after_s; both are seconds since 1970, UTC. Daylight saving changes are handled
 * as in cron(8): a skipped local time runs once, right after the gap, and a repeated one runs only the first time. If
 * the minute or hour field begins with "*" (times->each), exactly those minutes count that the local clock shows.
 *
 * Returns CALENDAR_NEVER if there is no such time in the next 50 years. That can happen, for example with "* 2 31 3 *"
 * and a weekday on which this hour is always skipped.
 */
int64_t calendar_next(const struct cron_expr *times, const struct zone *zone, int64_t after_s);
/* Returns the latest scheduled time that is not after at_s, or 0 if there is none since 1970. */
int64_t calendar_latest(const struct cron_expr *times, const struct zone *zone, int64_t at_s);
