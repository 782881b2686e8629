/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task_detail.h: prints the details of a task on standard output, as lines that begin with a label.
 */
#pragma once

#include "cli/common/task_view.h"
#include "cli/task/measure.h"

/* Prints the label, padded, and the text without a newline. Characters that could affect a terminal are escaped. */
void print_labelled(const char *label, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Prints prefix and then text, escaped for a terminal. Does nothing if text is NULL. */
void print_optional(const char *prefix, const char *text);
/* Prints a JSON value in readable form, escaped for a terminal: "1-3, SIGKILL" or "db=3, api=1". */
void print_value(const json_t *value);

/*
 * Prints the command and the options of a task definition (zkq-task(5)), which may be NULL. inherited is NULL, or has
 * the names of the variables whose values are left out.
 */
void task_print_definition(const json_t *definition, const json_t *inherited);
/* Prints only the lines about the results that retries have kept, and about the members that they have given up. */
void task_print_retry_choices(const json_t *definition);
/* Prints the counts, limits and unsuccessful members of a job. Does nothing for another task. */
void task_print_job(const json_t *task);
/*
 * Prints what restricts the start of a live task, if anything: a hold, a pending move to another worker, start times
 * and dependencies.
 */
void task_print_conditions(const json_t *task);

typedef void task_print_fn(const json_t *task, bool first);

/*
 * A complete command: calls a method with the selector of the command line, and passes each task to print, or prints
 * the reply with --json. Running tasks are measured first, unless measurer is NULL. Takes ownership of request.
 * Returns the exit code.
 */
int task_query(const char *method, json_t *request, char **operands, task_print_fn *print, struct measurer *measurer);
/* Prints a line on standard output, escaped. */
void print_line(const char *format, ...) __attribute__((format(printf, 1, 2)));
