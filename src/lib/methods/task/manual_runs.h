/* SPDX-License-Identifier: Apache-2.0 */
/*
 * manual_runs.h: the runs of a schedule that users have started, with schedule.run or as retries. The cursor of a
 * schedule has only those of the leader. See "Schedules" in PROTOCOL.md.
 */
#pragma once

#include "lib/handle/method.h"

/*
 * Adds tasks, an array of the ids of accepted tasks or jobs, to the history of the schedule. trigger is "manual" or
 * "retry". Does nothing if the schedule is gone. Reports no error, because the caller's submission has succeeded and
 * must not be repeated.
 */
void manual_runs_add(struct zkq_call *call, const char *queue, const char *schedule, json_t *tasks,
    const char *trigger);
/*
 * Merges the record of a NODE_SCHEDULE_RUNS of the queue into cursor->last, which is allocated in arena and keeps the
 * newest RUNS_KEPT runs. These runs have their trigger in "why". Invalid parts are ignored.
 */
void manual_runs_merge(struct arena *arena, const char *queue, const char *record, struct rec_cursor *cursor);
