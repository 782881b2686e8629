/* SPDX-License-Identifier: Apache-2.0 */
/*
 * logs.h: the parts of zkq logs that zkq cron logs shares.
 */
#pragma once

#include "base/options.h"

extern const struct option_row logs_options[];
extern const struct option_hint logs_hints[];

/* Prints the output of the task with this complete id, as logs_options specify. Returns the exit code. */
int logs_show(const char *id);
/*
 * Prints the output of the tasks and job members that the operands and the selector options choose. Returns the exit
 * code.
 */
int logs_run(int argc, char **argv);
