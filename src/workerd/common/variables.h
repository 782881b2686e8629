/* SPDX-License-Identifier: Apache-2.0 */
/*
 * variables.h: the variables that the worker's env-file gives to tasks; see VARIABLES in zkq-worker(8).
 */
#pragma once

#include <stdbool.h>

/*
 * Replaces the variables by those of the file at path; NULL or "" = none. On failure, logs an error, keeps the old
 * variables and returns false. Reads the disk.
 */
bool variables_load(const char *path);
/* Returns the NULL-terminated NAME=VALUE entries, each name once. They are valid until the next variables_load(). */
const char *const *variables_get(void);
