/* SPDX-License-Identifier: Apache-2.0 */
/*
 * schedule.h: the calendar of a schedule record.
 */
#pragma once

#include "core/model/record.h"
#include "core/time/calendar.h"
#include "core/util/arena.h"

/* The parsed times and time zone of a schedule. */
struct calendar {
	struct cron_expr times;
	struct zone zone;
};

/* Returns the first time of the calendar after after_ms, or NEVER. */
int64_t schedule_next_ms(const struct calendar *calendar, int64_t after_ms);
/* Returns the last time of the calendar before a whole second, or 0. */
int64_t schedule_previous_ms(const struct calendar *calendar, int64_t before_ms);
/* Returns whether this is a time of the calendar. */
bool schedule_has_time(const struct calendar *calendar, int64_t at_ms);
/* Returns whether the times can be due more than once a day. */
bool schedule_is_frequent(const struct cron_expr *times);
/* Like schedule_is_frequent() for an expression. Returns false if it is NULL or invalid. */
bool schedule_text_is_frequent(const char *text);
/* Returns the local day of a time, counted from 1970. */
int64_t schedule_day(const struct zone *zone, int64_t at_ms);
/* Returns the day of a time in a zone, such as "2026-12-24", in arena. */
const char *schedule_date(struct arena *arena, const struct zone *zone, int64_t at_ms);
/* Like schedule_date() for the time of day, such as "02:30". It has the seconds unless they are zero. */
const char *schedule_time_of_day(struct arena *arena, const struct zone *zone, int64_t at_ms);
/* Parses the cron expression and time zone of the named schedule. On error, returns false with a message in why. */
bool schedule_calendar(const struct rec_schedule *schedule, const char *name, struct cron_expr *times,
    struct zone *zone, char why[CRON_EXPR_WHY_SIZE]);
/* Extends the period of the cursor's former times, so that it includes this one. */
void schedule_note_former_times(struct rec_cursor *cursor, int64_t first_ms, int64_t last_ms);
/*
 * If the cursor is empty, or was written for another cron expression or time zone, restarts it at changed_ms (the mtime
 * of the record), and returns true. The cursor then borrows strings from the schedule. Its rows may change too.
 */
bool schedule_restart_cursor(const struct rec_schedule *schedule, int64_t changed_ms, bool has_waiting_tries,
    struct rec_cursor *cursor);
