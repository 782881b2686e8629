/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job_progress.h: shows the progress of jobs, and how they ended, on standard error.
 */
#pragma once

#include "cli/common/task_view.h"

/* How often job_progress_show() should be called. */
#define JOB_PROGRESS_MS 200

/* Records an item of task.wait: the progress of a job, or a job that has ended. */
void job_progress_update(const json_t *item);
/* Shows the sum of all recorded jobs: on a terminal as a bar, and otherwise as a line for each tenth. */
void job_progress_show(void);
/* Removes the bar, or the table of stage_progress.h. Call this before printing anything else. */
void job_progress_erase(void);
/*
 * Returns the exit code for a job that has ended. With print, it also prints the counts, the failures grouped by error,
 * and how to retry. With --quiet, it does so only for the failures of task_must_explain(), even without print. This
 * calls a method, so it must not be used in a callback.
 */
int job_report_end(const json_t *job, bool print);
/*
 * Returns the command that retries an ended task or job, with the stages whose files are lost. If a dry run shows that
 * a retry would be refused, returns NULL and sets *refusal to the reason. The caller frees the string.
 */
char *job_propose_retry(const char *id, char **refusal);
