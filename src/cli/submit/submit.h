/* SPDX-License-Identifier: Apache-2.0 */
/*
 * submit.h: submits a task, a job, or a stream of tasks.
 */
#pragma once

#include "cli/common/call.h"

enum submit_then {
	SUBMIT_ONLY,   /* print the id */
	SUBMIT_WAIT,   /* also wait, and exit with the task's exit code */
	SUBMIT_FOLLOW, /* like zkq run, but Ctrl-C does not cancel the task */
	SUBMIT_RUN,    /* also show the task's output, and download its files */
	SUBMIT_DRY,    /* validate and print the task, but send nothing */
};

/*
 * Submits the task or job that the options and the NULL-terminated operands describe. pass_stdin: send a file or pipe
 * on standard input with it. These two functions return the exit code.
 */
int submit_command(char **operands, enum submit_then then, bool pass_stdin);
/* Submits each line of file ("-" = standard input) as a separate task in JSON. dry: only checks. */
int submit_stream(const char *file, const char *queue, bool hold, bool dry);

/* If standard error is a terminal, warns when no worker could run the accepted task, or the cluster cannot start it. */
void submit_warn_if_stuck(const char *id);
/*
 * Warns if an item of task.submit reports that its idempotency key belongs to an earlier task that has ended without
 * success.
 */
void submit_warn_if_failed(const json_t *item);
/* Prints the warnings of a reply of task.submit, each at most once. */
void submit_print_warnings(const json_t *reply);
