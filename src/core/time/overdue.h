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
 * Returns the time at which a schedule becomes overdue unless a run succeeds first, or NEVER if it has no further runs.
 * changed_ms is the mtime of its record.
 */
int64_t overdue_deadline_ms(const struct rec_schedule *schedule, const struct calendar *calendar,
    const struct rec_cursor *table, int64_t changed_ms);
/*
 * Returns when the run began to execute or to wait that holds up the schedule beyond its own deadline, or 0 if there is
 * none. A report from before that time is not about this run.
 */
int64_t overdue_stuck_since_ms(const struct calendar *calendar, const struct rec_cursor *table, int64_t now_ms);
