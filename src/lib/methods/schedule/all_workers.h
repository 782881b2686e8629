/* SPDX-License-Identifier: Apache-2.0 */
/*
 * all_workers.h: stored jobs that run on all workers; see zkq-runbooks(7).
 *
 * The record of such a job has one task, and the member "all_workers" with the settings of the job. Each start makes a
 * job from these, so it includes the workers that have been added since. The functions may block. They return ZKQ_OK,
 * or an error that is usually ZKQ_EINVAL with a message in call->error.
 */
#pragma once

#include "lib/handle/method.h"

/* The definition of such a job, from its record. */
struct all_workers_job {
	const char *queue, *name;
	const char *task;     /* JSON, with the name, the description and the hooks of the job */
	const char *settings; /* JSON; see rec_schedule.all_workers */
	int64_t values;       /* as for job_list_workers() */
};

/* Returns a view of a record that has the member all_workers. It borrows all three arguments. */
struct all_workers_job all_workers_of_record(const char *queue, const char *name, const struct rec_schedule *record);

/*
 * Chooses the workers that "workers" or "all_workers" in the request of schedule.run confirm. Sets *tasks to a new
 * array with an object {"on": NAME} for each, in the order of the run. Adds "workers", "left_out" and "warnings" to
 * call->reply. The caller releases *tasks, also after an error.
 */
int all_workers_choose(struct zkq_call *call, const struct all_workers_job *job, json_t **tasks);
/*
 * Sets *numbered to a new job in its numbered form, with a member for each element of tasks. These have "on", and in a
 * retry also "drain". The caller releases *numbered, also after an error.
 */
int all_workers_make_job(struct zkq_call *call, const struct all_workers_job *job, json_t *tasks, json_t **numbered);
/* Adds "workers" and "left_out" to call->reply, as the method schedule.workers returns them. */
int all_workers_list(struct zkq_call *call, const struct all_workers_job *job);
