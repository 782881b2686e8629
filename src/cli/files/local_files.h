/* SPDX-License-Identifier: Apache-2.0 */
/*
 * local_files.h: opens the local files that describe a task. Once the command has begun to interpret a file or data
 * from the cluster, only the current directory and what the command line names can be read, unless the user gives
 * --trust-file. That lasts until the command ends, so process the paths of the command line first.
 */
#pragma once

#include <stdio.h>

#include "cli/common/cli.h"
#include "files/confine.h"

/* A row of a command's own table, so that neither a YAML file nor a script can set it. */
#define TRUST_FILE_ROW \
	{ \
		.name = "trust-file", .kind = OPTION_FLAG, .into = &settings.trust_file, \
		.help = "allow pipelines and downloads to access any local file or variable" \
	}

/* Permits a file or directory that the command line names. Has no effect after local_confine(). */
void local_permit(const char *path);
/* Starts the confinement. */
void local_confine(void);
/* Returns whether the confinement has started and applies. */
bool local_is_confined(void);
/* Returns the permitted places as the borrowed roots of files/confine.h. */
const json_t *local_roots(void);
/* Returns whether a file exists in one of these places, also before the confinement has started. */
bool local_is_permitted(const char *path);
/* Like confine_open(). A NULL path is standard input, whose descriptor must not be closed. */
int local_open(const char *path, int flags);
/* Like local_open(), but returns a stream for reading, which is stdin for a NULL path. */
FILE *local_fopen(const char *path);
/* Like local_fopen(), for a file that is only inspected, and so does not become an input (local_inputs.h). */
FILE *local_inspect(const char *path);
/* Describes errno after one of these functions has failed. */
const char *local_strerror(void);
/* Prints the error of one of them, and returns the exit code. */
int local_fail(const char *name);
