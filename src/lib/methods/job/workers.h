/* SPDX-License-Identifier: Apache-2.0 */
/*
 * workers.h: jobs that run one task on every worker.
 */
#pragma once

#include "lib/handle/call.h"

#define WORKERS_ANY_VALUES (-1)

/*
 * Removes "all_workers" and "drained" from job (zkq-api(7)). With "all_workers", replaces the one task of the job by a
 * task for each suitable worker of the queue, and adds "workers" and "left_out" to call->reply; this blocks. The values
 * in job are not changed, so it may be a shallow copy.
 * Returns ZKQ_OK, ZKQ_EINVAL, ZKQ_ENOENT if no worker is suitable, or an error of tree_snapshot_load().
 * A caller that knows the workers passes a task for each as "earlier", with the field "on" and possibly "drain"; no
 * worker is looked up then. values identifies the values with which a stored job is started, and is otherwise 0.
 */
int job_expand_workers(struct zkq_call *call, const char *queue, json_t *job, json_t *earlier, int64_t values);
/*
 * Adds "workers" and "left_out" to call->reply for a job with "all_workers", as the method schedule.workers returns
 * them. Unlike job_expand_workers(), it also succeeds if workers are unavailable, or if there are none. Blocks.
 * With WORKERS_ANY_VALUES, a worker that a run has left drained is available whatever the values of that run.
 */
int job_list_workers(struct zkq_call *call, const char *queue, const json_t *job, int64_t values);
