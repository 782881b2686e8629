/* SPDX-License-Identifier: Apache-2.0 */
/*
 * progress.h: the shape and the progress of a job, as cluster.overview and job.get report them.
 */
#pragma once

#include "core/tree/job.h"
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
/*
 * Returns the state of a member of a job that is live in a snapshot, or else has these ends, as of job_member_states().
 * A member that the job does not have is done, because a retry omits only successful members.
 */
enum task_state job_member_state(const struct job *live, const uint8_t *ends, uint32_t number);
