/* SPDX-License-Identifier: Apache-2.0 */
/*
 * run_series.h: what a table of runs remembers of the rows that it has dropped: the unbroken series of successes. See
 * "Runs" in PROTOCOL.md. The row of a time takes precedence over them. Times are on the server clock.
 */
#pragma once

#include "core/time/schedule.h"

/* Returns the series that includes a time, or NULL. */
const struct rec_series *run_series_find(const struct rec_cursor *table, int64_t at_ms);
/*
 * Records the outcome in the row of a scheduled time that is being dropped. calendar is the one of the table, which is
 * a copy in arena. This invalidates pointers to its series.
 */
void run_series_record(struct arena *arena, struct rec_cursor *table, const struct calendar *calendar,
    const struct rec_run *run);
/* Keeps the latest RUN_SERIES_KEPT series. Call it after all dropped rows are recorded, because a row can join two. */
void run_series_trim(struct rec_cursor *table);
