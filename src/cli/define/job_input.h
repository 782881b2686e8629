/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job_input.h: reads the file from which a job is made.
 */
#pragma once

#include "cli/common/call.h"

enum job_input_kind {
	INPUT_ITEMS,    /* each line is an item that is substituted into the command */
	INPUT_COMMANDS, /* each line is a shell command, and becomes a task */
	INPUT_TASKS,    /* each line is a task in JSON, unless the file is YAML */
};

struct job_input {
	enum job_input_kind kind;
	const char *path;   /* "-" is standard input */
	bool null;          /* items end with a NUL byte instead of a newline, and keep every other byte */
	const char *colsep; /* splits items into columns; may be NULL */

	/* Set by job_input_read(): */
	const char *name; /* for messages */
	json_t *lines;    /* the line number of each value; replaced by the next call */
	json_t *document; /* set instead of the values if the file is YAML; see document_read() */
};

/* Returns whether the path stands for standard input. */
bool job_input_is_stdin(const char *path);
bool job_input_has_yaml_name(const char *path);
/* Appends a value for each line that is not empty. Errors are fatal (fatal.h). */
void job_input_read(struct job_input *input, json_t *values);
