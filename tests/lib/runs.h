/* SPDX-License-Identifier: Apache-2.0 */
/*
 * runs.h: acts as the leader and the workers for the runs of schedules in the queue "default". It keeps their tables
 * with the leader's own functions. Every function fails the test on an error.
 */
#pragma once

#include "core/time/run_table.h"
#include "tests/lib/fixture.h"

/* These return a text that lives until the process ends. */
const char *text_of(const char *format, ...) __attribute__((format(printf, 1, 2)));
const char *path_of(struct node node);

/* Returns the turn of a run that waits for it. */
struct turn find_turn(const char *run);
/* Gives a waiting run its turn. */
void admit_run(const char *run);
/* Ends a run, after giving it its turn if necessary. All members of a job get this state. */
void end_run(const char *run, enum task_state state);
/* Like end_run() for a run that no worker has started. */
void end_unstarted_run(const char *run, enum task_state state);
/* Like end_run() for a job whose members succeed if their numbers are below first_failed, and fail otherwise. */
void fail_job_from(const char *run, uint32_t first_failed);
/* Likewise if the later members are cancelled. The job need not be a run. */
void cancel_job_from(const char *job, uint32_t first_cancelled);
/* Deletes the result of a run, as retention does. */
void expire_result(const char *run);

/* Adds rows for manual runs that begin now, each with other work. STATE_RUNNING leaves them unfinished. */
void add_other_runs(const char *schedule, int count, enum task_state state);
/* Adds the row of a regular run that ends now. STATE_WAITING stands for a time that was missed. */
void add_regular_run(const char *schedule, int64_t at_ms, enum task_state state);
/* Deletes a schedule and its table. */
void delete_schedule(const char *schedule);
