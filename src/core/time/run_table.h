/* SPDX-License-Identifier: Apache-2.0 */
/*
 * run_table.h: the table of a schedule's runs, which is part of its cursor; see "Runs" in PROTOCOL.md. The leader
 * applies these functions to the stored table, and clients to their own copy. Times are on the server clock.
 *
 * The functions that change a table need one from run_table_copy(), with the same arena. They invalidate pointers to
 * its rows and tries.
 */
#pragma once

#include "core/model/turn.h"
#include "core/time/schedule.h"
#include "core/util/arena.h"

/* Returns a deep copy in arena. table may be NULL, which gives an empty one. */
struct rec_cursor run_table_copy(struct arena *arena, const struct rec_cursor *table);
/* Returns the row of a time, or NULL. */
struct rec_run *run_table_find(const struct rec_cursor *table, int64_t at_ms);
/*
 * Returns the time of the row that the try with this turn has or gets. Manual runs of different variants can be submitted
 * in the same millisecond, and then take the next free times.
 */
int64_t run_table_row_time(const struct rec_cursor *table, const struct turn *turn);
/* Returns the newest live try of a time, or NULL. */
const struct rec_try *run_table_find_live(const struct rec_cursor *table, int64_t at_ms);
/* Returns the live try with this token, or NULL. */
const struct rec_try *run_table_find_token(const struct rec_cursor *table, const char *token);
/* Returns the row of the latest time that has an open failure of this variant, or NULL. */
const struct rec_run *run_table_open_failure(const struct rec_cursor *table, int64_t variant);
/* Returns the row of the earliest time that waits for the followed schedule, or NULL. */
const struct rec_run *run_table_oldest_waiting(const struct rec_cursor *table);
/* Returns whether the table may have had a row for this time, but has none now. */
bool run_table_has_forgotten(const struct rec_cursor *table, int64_t at_ms);
/* Returns whether the table proves that this time was not scheduled, as happens after a change of the times. */
bool run_table_excludes(const struct rec_cursor *table, int64_t at_ms);
/* Returns the latest scheduled time that is not after at_ms, or 0. The rows show the times before a change. */
int64_t run_table_latest_time(const struct rec_cursor *table, const struct calendar *calendar, int64_t at_ms);
/* Returns whether the regular run of a past time is still to come. */
bool run_table_expects_regular_run(const struct rec_cursor *table, int64_t at_ms);
/* Returns whether a row is failed or missed, even if that is no longer a problem. */
bool run_is_failed_or_missed(const struct rec_run *run);
/* Returns the number of listed times that are known not to have succeeded, and that neither wait nor run. */
int run_table_count_gaps(const struct rec_cursor *table);

/* Records that a time gets no task, unless it has had one. why is borrowed, and may be NULL. */
void run_table_add_no_task(struct arena *arena, struct rec_cursor *table, int64_t at_ms, enum no_task_reason reason,
    const char *why);
/* Adds a row that has only this state, unless the time has a row. */
void run_table_ensure_row(struct arena *arena, struct rec_cursor *table, int64_t at_ms, enum task_state state);
/* Adds a try to the live ones. */
void run_table_start_try(struct arena *arena, struct rec_cursor *table, const struct rec_try *try);
/*
 * Records the final state of the live try with this token, if there is one. STATE_WAITING means that it has no result.
 */
void run_table_end_try(struct arena *arena, struct rec_cursor *table, const char *token, enum task_state state,
    int64_t ended_ms);
/* Ends the failure of a row, because its result was dismissed or removed. */
void run_table_dismiss(struct rec_cursor *table, struct rec_run *run);
/*
 * Drops the ids and rows that exceed the limits. Call it before the table is stored. is_needed is NULL, or says for
 * each row whether a waiting follower needs it.
 */
void run_table_trim(struct rec_cursor *table, const bool *is_needed);
/* Drops the old rows that are kept only for followers, and that would fill a listing. Do not store the result. */
void run_table_hide_old_rows(struct rec_cursor *table);

/* The table and calendar of a followed schedule. Both are NULL if that schedule is missing or invalid. */
struct followed {
	const struct rec_cursor *table;
	const struct calendar *calendar;
	const int64_t *waiting_ms; /* the scheduled times of its tries that have not been admitted, in any order */
	int waiting_count;
};

/* Returns the time of the followed schedule that the follower's run at at_ms needs, or 0 if there is none. */
int64_t followed_needed_ms(const struct followed *followed, int64_t at_ms);
/* Returns whether a try of this time of the followed schedule has not been admitted yet. */
bool followed_has_waiting_try(const struct followed *followed, int64_t at_ms);
/*
 * Returns the earliest time of the followed schedule that holds up the follower's run at at_ms, or 0 if that run may
 * start. Returns NEVER if followed_needed_ms() finds no time. table and calendar are those of the follower.
 */
int64_t followed_find_obstacle(const struct followed *followed, const struct rec_cursor *table,
    const struct calendar *calendar, int64_t at_ms);
