/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stages.h: brings the job of a schedule into the numbered form from which its runs are made.
 */
#pragma once

#include "core/model/job.h"
#include "lib/handle/method.h"

/* Why the task of a schedule cannot have the field "restart" or "date". */
#define SCHEDULE_RESTART_PHRASE "a service never ends, so a schedule cannot run it; submit it once instead"
#define SCHEDULE_DATE_PHRASE "a schedule sets the date of each run; use 'zkq cron run --date' for a past one"

/*
 * Validates a job of the named schedule, whose layers have been collected. Sets *numbered to its numbered form, which
 * the caller releases even after an error, and compiles that into *plan. May block. Returns as job_prepare().
 */
int stages_number_job(struct zkq_call *call, const char *queue, const char *name, const json_t *job,
    struct job_plan *plan, json_t **numbered);
