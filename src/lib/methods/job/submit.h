/* SPDX-License-Identifier: Apache-2.0 */
/*
 * submit.h: validates and submits jobs from within a method. zkq-api(7) describes a job under job.submit.
 */
#pragma once

#include "core/model/job.h"
#include "lib/methods/task/submit.h"

/*
 * Validates a job, which has either "tasks" or "stages", and compiles it with its lineage. For TASK_NEW, it also looks
 * up the tasks that the job depends on, which blocks; TASK_STORED is for stages that come from results. If numbered is
 * not NULL, it receives a new reference to the job in its numbered form, also after an error. The plan is in the arena
 * of the call. Returns ZKQ_OK, or an error after setting the "message" and possibly the "index" and the "field" of
 * call->error.
 */
int job_prepare(struct zkq_call *call, const char *queue, const json_t *job, enum task_source source,
    struct job_plan *plan, json_t **numbered);
/* The first step of job_prepare(): brings a job, which may be a shallow copy, into its numbered form. May block. */
int job_normalize(struct zkq_call *call, const char *queue, json_t *job, enum task_source source);
/*
 * Submits a prepared job, and blocks until it has an outcome. On success, adds "id", "size" and "existed" to reply.
 * After ZKQ_EUNKNOWN, call->error has the "id" that the job would have. After any other error, no member ever runs.
 */
int job_submit(struct zkq_call *call, const char *queue, const struct job_plan *plan, json_t *reply);
/* Counts the memory for a copy of a layer in each stage of a numbered job. Returns as call_check_memory(). */
int job_count_layer(struct zkq_call *call, const json_t *job, const json_t *layer);
