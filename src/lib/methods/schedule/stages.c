/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stages.c: numbers the job of a schedule, and prepares its stages for the runs.
 */
#include "config.h"

#include "lib/methods/schedule/stages.h"

#include "lib/methods/job/submit.h"

/* The members get the name of the schedule and the time of the run from the shared fields of their job. */
static int
prepare_stages(struct zkq_call *call, const char *name, json_t *numbered)
{
	json_t *shared = json_pack("{ss}", "schedule", name);
	json_t *own = json_object_get(numbered, "shared");

	if (own)
		json_object_update_missing(shared, own);
	put_value(numbered, "shared", shared);

	EACH_ITEM (stage, json_object_get(numbered, "stages")) {
		json_t *task = json_object_get(stage, "task");

		if (get_string(task, "restart"))
			return submit_reject(call, "restart: " SCHEDULE_RESTART_PHRASE);
		if (get_string(task, "date"))
			return submit_reject(call, "date: " SCHEDULE_DATE_PHRASE);
		put_bool(task, "job_files", true);
		put_string(task, "schedule", name); /* for lists and results */
	}
	return ZKQ_OK;
}

int
stages_number_job(struct zkq_call *call, const char *queue, const char *name, const json_t *job, struct job_plan *plan,
    json_t **numbered)
{
	int error = job_prepare(call, queue, job, TASK_TEMPLATE, plan, numbered);

	if (error == ZKQ_OK)
		error = prepare_stages(call, name, *numbered);
	if (error == ZKQ_OK)
		error = job_prepare(call, queue, *numbered, TASK_TEMPLATE, plan, NULL);
	return error;
}
