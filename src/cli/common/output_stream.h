/* SPDX-License-Identifier: Apache-2.0 */
/*
 * output_stream.h: prints the items of task.output as they arrive: unchanged, escaped for a terminal, or as lines of
 * JSON.
 */
#pragma once

#include "base/members.h"

/* With raw, the output is not escaped even on a terminal. */
void output_stream_begin(bool raw);
/* Prints an item. One that has no data appears only with --json. */
void output_stream_show(const json_t *item);
/* Prints what was held back, such as an incomplete escape sequence. Call it at the end of each attempt. */
void output_stream_end(void);
/* Returns the bytes of standard output (0) or standard error (1) that were shown since the last discard. */
uint64_t output_stream_shown(int stream);
/* Returns whether some of a task's standard error could not be written. */
bool output_stream_lost_stderr(void);
/*
 * Takes back the output of an attempt that will be repeated, by truncating standard output if that is a file. Returns
 * false if the output remains in a pipe or file, where a program would mistake it for that of the next attempt.
 */
bool output_stream_discard(void);
/* Like output_stream_discard(), but the output stays: the next attempt continues it. */
void output_stream_keep(void);
