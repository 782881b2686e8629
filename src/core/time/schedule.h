/* SPDX-License-Identifier: Apache-2.0 */
/*
 * schedule.h: the calendar of a schedule record, and when the schedule counts as overdue.
 */
#pragma once

#include "core/model/record.h"
#include "core/time/calendar.h"
#include "core/util/arena.h"

/* Time allowed for the leader to notice a successful task and to record it in the cursor. */
#define SCHEDULE_GRACE_MS (10 * 60 * 1000)
/*
 * A run that keeps this many later runs from starting is overdue without any grace. A slow run may cause a few skips.
 */
#define SCHEDULE_BLOCKED_RUNS 5
/* The cause of the problem of a schedule. The argument is the name of the missing schedule. */
#define NO_FOLLOWED_MESSAGE "it follows the schedule %s, which does not exist in its queue"

/* The parsed times and time zone of a schedule. */
struct calendar {
	struct cron_expr times;
	struct zone zone;
};

/* Returns the day of a time in a zone, such as "2026-12-24", in arena. */
const char *schedule_date(struct arena *arena, const struct zone *zone, int64_t at_ms);
/* Like schedule_date() for the time of day, such as "02:30". It has the seconds unless they are zero. */
const char *schedule_time_of_day(struct arena *arena, const struct zone *zone, int64_t at_ms);
/* Parses the cron expression and time zone of the named schedule. On error, returns false with a message in why. */
bool schedule_calendar(const struct rec_schedule *schedule, const char *name, struct cron_expr *times,
    struct zone *zone, char why[CRON_EXPR_WHY_SIZE]);
/*
 * If the cursor is empty, or was written for another cron expression or time zone, restarts it at changed_ms (the mtime
 * of the record), and returns true. The cursor then borrows strings from the schedule.
 */
bool schedule_restart_cursor(const struct rec_schedule *schedule, int64_t changed_ms, bool has_waiting_tries,
    struct rec_cursor *cursor);
/*
 * Returns the server time at which a schedule becomes overdue unless one of its tasks succeeds first, or NEVER if it
 * has no further runs. The first run after the last success must succeed before the following run, or within a day if
 * that is sooner, plus SCHEDULE_GRACE_MS. Runs before changed_ms (the mtime of the record) and runs during a pause are
 * not expected. See also SCHEDULE_BLOCKED_RUNS.
 */
int64_t schedule_overdue_ms(const struct cron_expr *times, const struct zone *zone, const struct rec_cursor *cursor,
    int64_t changed_ms);
