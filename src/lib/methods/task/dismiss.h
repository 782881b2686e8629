/* SPDX-License-Identifier: Apache-2.0 */
/*
 * dismiss.h: labels the results of tasks and jobs that have been dismissed or retried.
 */
#pragma once

#include "lib/reader/members.h"

/*
 * Repeats a label of an ended job in the other segments of its members, so that retention can decide about them from
 * one listing. label is LABEL_DISMISSED or LABEL_RETRIED. Blocks, and returns an error of call_read().
 */
int label_members(struct zkq_call *call, const struct job_info *job, uint32_t label);
/* Dismisses the result of a task or job, if it exists. Blocks, and returns an error of call_read(). */
int dismiss_result(struct zkq_call *call, const struct task_id *id);
