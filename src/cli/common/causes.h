/* SPDX-License-Identifier: Apache-2.0 */
/*
 * causes.h: prints failed tasks by cause, for zkq wait, zkq show and zkq status --failed. As in the list of problems,
 * tasks have the same cause if they have the same "error_hash".
 */
#pragma once

#include "cli/common/task_view.h"

/* Set the first two members, and zero the others. */
struct causes {
	void (*print)(const char *format, ...) __attribute__((format(printf, 1, 2))); /* prints a line, escaped */
	bool (*wants)(const json_t *task); /* selects the tasks to print; NULL = all */

	/* By cause: "count", the first "members", the first distinct "names", and "mixed" if the exit codes differ. */
	json_t *groups;
	const char *job_name; /* stands for the names of the tasks that are added; NULL = use their own */
	char *lost; /* the workers of lost members that can run nowhere else, each after a space; NULL = none */
	int code;   /* the exit code that the failed tasks share, or else EXIT_NO; 0 = none was read */
	int64_t added, missing; /* the tasks that were read, and the failed members that no longer have a result */
};

/* Adds a failed task, which is borrowed, to the struct causes in context. */
void causes_add(void *context, json_t *task);
/* Adds the failed members of a job. This calls a method, so it must not be used in a callback. */
void causes_add_members(struct causes *causes, const json_t *job);
/* Prints the largest groups first. job_id is the job that all tasks belong to, or NULL. */
void causes_print(const struct causes *causes, const char *job_id);
/* Leaves only the member code valid. */
void causes_free(struct causes *causes);
