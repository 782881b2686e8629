/* SPDX-License-Identifier: Apache-2.0 */
/*
 * env_file.h: reads the variables of --env-file in zkq-submit(1), and of env-file in zkq-worker(8).
 */
#pragma once

#include "base/line_input.h"

#define ENV_FILE_LINE_MAX (128 * 1024) /* no program can be started with a longer variable */
#define ENV_FILE_MIB_MAX 1

/* Returns whether text starts with a name that a shell could use, followed by "=" or by nothing. */
bool env_is_variable(const char *text);
/*
 * Reads the next variable into the text of input, as NAME=VALUE without quotes, and skips comments and empty lines.
 * Returns what line_input_next() does. A problem never quotes a value, which may be a secret.
 */
int env_file_next(struct line_input *input);
