/* SPDX-License-Identifier: Apache-2.0 */
/*
 * files_unsent.h: warns if a command names a local file that its task will not find. --quiet hides these warnings.
 */
#pragma once

#include "cli/files/files.h"

/*
 * Warns if one of the NULL-terminated arguments names a local file that the task will not find.
 * They are relative to directory, or if that is NULL, to the current one.
 */
void files_warn_if_unsent(const json_t *task, const char *directory, char *const *arguments);
/* Like files_warn_if_unsent(), for the program at the start of a shell command. command may be NULL. */
void files_warn_of_shell(const json_t *task, const char *directory, const char *command);
/* Warns if a hook of a task or of a queue's settings begins with a relative path to a local file. */
void files_warn_of_hooks(const json_t *object);
