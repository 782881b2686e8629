/* SPDX-License-Identifier: Apache-2.0 */
/*
 * request.h: runs a command that changes the selected tasks, and reports the outcome for each of them.
 */
#pragma once

#include "cli/common/selector.h"

struct request_command {
	const char *method;
	/*
	 * Asks the user about the tasks that options have selected, and returns 0 or the exit code. Only the tasks that
	 * were counted are changed. May be NULL.
	 */
	int (*confirm)(int count, int running);
	/* the tasks that the method applies to by default, passed to task.select; needed with confirm */
	const char *scope;
	/* Exit with 0 if no task matches, unless the selector has a value that may be mistyped, such as a name. */
	bool may_be_empty;
	/* Completes the request once it has the selector, and returns 0 or the exit code. May be NULL. */
	int (*complete)(json_t *request);
	/* Prints an item, unless --json is given, and returns its exit code. NULL = request_report(). */
	int (*report)(const json_t *item);
};

/* Adds the selector to the request, and calls the method. Takes ownership of request. Returns the exit code. */
int request_command_run(const struct request_command *command, char **operands, json_t *request);
/* Prints the message, warning or error of an item, as far as --json and --quiet allow, and returns its exit code. */
int request_report(const json_t *item);
/* Prints "ID  TEXT" on standard output, unless --quiet or --json is given. */
void request_print(const json_t *item, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Describes how the task ended, for an item with the error "Ended": "FAILED (exit 2)". Returns a static buffer. */
const char *request_result_text(const json_t *item);
/* Returns whether the item has an error with this code. */
bool request_has_error(const json_t *item, const char *code);
