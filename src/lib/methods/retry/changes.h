/* SPDX-License-Identifier: Apache-2.0 */
/*
 * changes.h: corrects stored tasks and jobs in place. "changes" is a part of a task, or NULL; see task.retry in
 * zkq-api(7). The functions that take a call may block, and return ZKQ_OK or an error with a message in call->error.
 * They upload nothing if the request has "dry_run".
 */
#pragma once

#include "lib/handle/call.h"

/* Refuses the fields that identify a task, or place it in its queue, job or schedule. */
int changes_check(struct zkq_call *call, json_t *changes);
int changes_apply_to_task(struct zkq_call *call, const char *queue, json_t *task, json_t *changes);
/*
 * For a job in its numbered form. Hooks go to the job itself, files and the environment to all stages, and the other
 * fields to those stages whose element of chosen is true.
 */
int changes_apply_to_job(struct zkq_call *call, const char *queue, json_t *job, const bool *chosen, json_t *changes);
/* Replaces the tasks and files of a numbered job by those of "given", a job for job.submit with the same members. */
int changes_replace_stages(struct zkq_call *call, json_t *job, const json_t *given);
