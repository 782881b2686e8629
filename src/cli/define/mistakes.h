/* SPDX-License-Identifier: Apache-2.0 */
/*
 * mistakes.h: refuses what is well-formed, but would silently do something other than it seems to.
 *
 * Each function ends the command with a message that shows what was probably meant, and how to insist.
 */
#pragma once

#include "cli/define/layer.h"

/* Checks the argument of an option or field that a user has just written. text may be NULL. */
void mistakes_check_option(const struct layer *layer, const char *name, const char *text);
/* Checks the command of the option "on-fail", "on-done" or "on-end" of a queue. command may be NULL. */
void mistakes_check_hook(const char *name, const char *command);
/* Checks --timeout in a command that does not wait for the work that it defines. task has its fields, or is NULL. */
void mistakes_check_timeout(const json_t *task);
/* Checks that standard input is no file that was meant for the task, and that no option reads. */
void mistakes_check_input(void);
