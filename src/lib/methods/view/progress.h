/* SPDX-License-Identifier: Apache-2.0 */
/*
 * progress.h: the shape and the progress of a job, as cluster.overview and job.get report them.
 */
#pragma once

#include "lib/reader/members.h"

/*
 * Adds "kind", "size", "done", "failed", "running" and "expected_end" to row, for the object of a job or a single task.
 * The members that a retry has kept count as done.
 * Replaces *job by the job, which is empty for a single task. Returns an error of job_read().
 */
int put_progress(struct zkq_call *call, json_t *row, const json_t *task, struct job_info *job);
/*
 * Returns the stages of a job, or their outline, as a new array. It is empty if they were too many to be kept. Those
 * of a retry include the members that it has kept, unless the job is very large.
 */
json_t *job_stages(const struct job_info *job);
