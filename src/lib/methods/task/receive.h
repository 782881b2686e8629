/* SPDX-License-Identifier: Apache-2.0 */
/*
 * receive.h: checks the sources (reader/sources.h) of a task or job that is about to be submitted or retried, and adds
 * the conditions that make retention keep their results.
 *
 * The functions connect and block only if there are sources outside the job. They return ZKQ_OK, an error of
 * sources.h, or ZKQ_ESIZE or ZKQ_EFULL if the results of the sources do not fit into the memory budget.
 * The new conditions are in the arena of the call.
 */
#pragma once

#include "core/model/job.h"
#include "lib/handle/submission.h"
#include "lib/reader/sources.h"

/*
 * Returns ZKQ_ENOENT if the files of these sources are lost, and otherwise ZKQ_OK or an error of the call. May block.
 */
typedef int receive_check_fn(const struct sources *sources);

/* task comes from submit_prepare(). */
int receive_prepare_task(struct zkq_call *call, const char *queue, struct submit_task *task);
/* job is the numbered form from which job_prepare() has made plan. Only a retry needs check_files. */
int receive_prepare_job(struct zkq_call *call, const char *queue, const json_t *job, struct job_plan *plan,
    receive_check_fn *check_files);
