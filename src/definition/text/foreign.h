/* SPDX-License-Identifier: Apache-2.0 */
/*
 * foreign.h: finds syntax of Slurm and GNU parallel that has no effect in zkq. The functions append to warnings, a JSON
 * array like that in the reply of task.submit. name identifies the text in the messages.
 */
#pragma once

#include "base/members.h"

/* Appends a warning, unless the array has the same one already, or has many. */
void foreign_warn(json_t *warnings, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Finds the variables of Slurm in a command, or in one line of a script. */
void foreign_check_variables(json_t *warnings, const char *name, const char *text);
/* Finds what is not replaced in the task of an array: the strings of GNU parallel, and ours in the wrong fields. */
void foreign_check_template(json_t *warnings, const json_t *task);
