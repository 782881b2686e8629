/* SPDX-License-Identifier: Apache-2.0 */
/*
 * submit.h: putting tasks into a queue: one, or a file of them.
 */
#pragma once

#include "cli/common/call.h"

enum submit_then {
	SUBMIT_ONLY,   /* print the id */
	SUBMIT_WAIT,   /* and exit as the task did */
	SUBMIT_FOLLOW, /* and show its output */
	SUBMIT_RUN,    /* the same with the id on stderr; the task is ours */
	SUBMIT_DRY,    /* check and print it, send nothing */
};

/* Submits a task that task_options_make() has made of these operands. Returns the exit code. */
int submit_one(json_t *task, char **operands, enum submit_then then);
/* Submits each line of file ("-" = standard input) as a task in JSON. dry: only checks. Returns the exit code. */
int submit_file(const char *file, const char *queue, bool hold, bool dry);

/* If standard error is a terminal, warns when no worker could run the accepted task, or the cluster cannot start it. */
void submit_warn_if_stuck(const char *id);
/* Warns if an item of task.submit stands for an earlier task that has ended without success. */
void submit_warn_if_failed(const json_t *item);
/* Prints the warnings of a reply of task.submit, each at most once. */
void submit_print_warnings(const json_t *reply);
