/* SPDX-License-Identifier: Apache-2.0 */
/*
 * submit.h: validates and submits tasks from within a method.
 */
#pragma once

#include "lib/handle/submission.h"

enum task_source {
	TASK_NEW,      /* from a user: unknown members are errors, and the submitter and the time are added */
	TASK_TEMPLATE, /* from a user, for a schedule: the priority is stored, but not the submitter or the time */
	TASK_STORED,   /* from the tree: only the submitter is replaced, and unknown members stay */
	TASK_STORED_TEMPLATE, /* the same for the task of a schedule, which gets no submitter */
};

/*
 * Validates a task (zkq-task(5)) and fills in *prepared, whose strings are in the arena of the call. task is an object,
 * or a string that holds its JSON; a string is stored unchanged, except for its submitter (author.h).
 * Does not block, and does not look up dependencies.
 * Returns ZKQ_OK, or ZKQ_EINVAL or ZKQ_ESIZE after setting the "message" of call->error and, if one member is at fault,
 * its name as "field".
 */
int submit_prepare(struct zkq_call *call, const json_t *task, enum task_source source, struct submit_task *prepared);
/*
 * Like submit_prepare(), but also accepts the fields that only a stage may have. Returns the new stored form with its
 * priority, hold and key, or NULL. Sets *error.
 */
json_t *submit_normalize(struct zkq_call *call, const json_t *task, enum task_source source, int *error);
/*
 * Submits tasks to a queue, in order, and blocks until each has an outcome. Returns a new array with one item for each
 * task: {"id", "existed"} if it was accepted, and otherwise {"error"}. If the outcome is unknown, the item also has the
 * "id" that the task would have. errors receives the error of each task. A timeout or a cancellation
 * appears only in the items.
 */
json_t *submit_tasks(struct zkq_call *call, const char *queue, const struct submit_task *tasks, int count, int *errors);
/* Makes the error of an item of submit_tasks() the error of the call, including its "id". Returns error. */
int submit_fail(struct zkq_call *call, const json_t *item, int error);
/* Fails with ZKQ_EINVAL and this message. If it has the form "field: problem", the error also gets the "field". */
int submit_reject(struct zkq_call *call, const char *why);
/* Returns a static error message if an output file of the task would be lost with its scratch directory, else NULL. */
const char *submit_check_scratch_output(struct arena *arena, const struct task_spec *spec);
