/* SPDX-License-Identifier: Apache-2.0 */
/*
 * receive.h: checks the sources (reader/sources.h) of a task or job that is about to be submitted or retried, and adds
 * the conditions that make retention keep their results.
 *
 * The functions connect and block only if there are sources outside the job. They return ZKQ_OK or an error of
 * sources.h. The new conditions are in the arena of the call.
 */
#pragma once

#include "core/model/job.h"
#include "lib/handle/submission.h"

/* task comes from submit_prepare(). */
int receive_prepare_task(struct zkq_call *call, const char *queue, struct submit_task *task);
/* job is the numbered form from which job_prepare() has made plan. */
int receive_prepare_job(struct zkq_call *call, const char *queue, const json_t *job, struct job_plan *plan);
