/* SPDX-License-Identifier: Apache-2.0 */
/*
 * shell_text.h: chooses the command that runs the field "shell" of a task; see SHELL TEXT in zkq-task(5).
 */
#pragma once

#include "codec/json.h"

#define POSIX_SHELLS "sh ash bash rbash dash ksh mksh yash zsh"
/* The argv of a task with shell text is /bin/sh, -c, the text and, if there are arguments, sh and the arguments. */
#define SHELL_TEXT_WORD 2
#define SHELL_ARGS_WORD 4

/* Returns whether the base name of program is one of names, which are separated by spaces. */
bool program_is_one_of(const char *program, const char *names);
/* Returns whether the text begins with "#!". */
bool shell_text_has_interpreter(const char *text);
/* Returns whether a POSIX shell runs the text, because it has no "#!" line or one that names such a shell. */
bool shell_text_is_posix(struct arena *arena, const char *text);
/* Returns whether the text has a | that is not part of ||. It may be quoted, because eval can still make it a pipe. */
bool shell_text_has_pipe(const char *text);
/* Returns the arguments to execute for a task with shell text, in arena and ending with NULL. */
const char *const *shell_text_command(struct arena *arena, const struct task_spec *spec);
