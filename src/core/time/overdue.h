/* SPDX-License-Identifier: Apache-2.0 */
/*
 * overdue.h: when a schedule counts as overdue; see "Overdue schedules" in PROTOCOL.md. The leader and clients apply
 * these functions to the table of runs. Times are on the server clock.
 */
#pragma once

#include "core/time/schedule.h"

/* Returns the longest time that a run of the schedule can execute, or 0 if any of its tasks has no time limit. */
int64_t overdue_time_limit_ms(const struct rec_schedule *schedule);
/*
 * Returns the time at which a schedule becomes overdue unless its table changes first, or NEVER if it has neither
 * further runs nor live tries. changed_ms is the mtime of its record.
 */
int64_t overdue_deadline_ms(const struct rec_schedule *schedule, const struct calendar *calendar,
    const struct rec_cursor *table, int64_t changed_ms);
/* For an overdue schedule, returns when the present cause began, or 0. An older report is about another cause. */
int64_t overdue_cause_ms(const struct calendar *calendar, const struct rec_cursor *table, int64_t now_ms);
