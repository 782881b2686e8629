/* SPDX-License-Identifier: Apache-2.0 */
/*
 * state_file.h: the private files that the server keeps across restarts.
 */
#pragma once

#include <stdbool.h>

/* Returns the path of a file in the state directory of the service or the user. The caller frees it. */
char *state_file_path(const char *name);
/*
 * Writes one line to a file with mode 0600, atomically, and creates its directories. Unless replace is true, an
 * existing file is kept. Returns 0 or an errno value.
 */
int state_file_write(const char *path, const char *line, bool replace);
