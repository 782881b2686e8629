/* SPDX-License-Identifier: Apache-2.0 */
/*
 * output_stream.h: how commands show the output of a task as it comes: as it is, made harmless for a terminal, or as
 * lines of JSON.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* raw: as it is, to a terminal, too. */
void output_stream_begin(bool raw);
/* A piece of stream 1 or 2; size 0 = nothing more comes of it now, so what was cut off is shown as that. */
void output_stream_show(int stream, const void *data, size_t size);
/* The same for both. */
void output_stream_end(void);
/* Whether some of a task's standard error could not be written. */
bool output_stream_lost_stderr(void);
/*
 * Removes the output of an attempt, which has shown the given numbers of bytes, by truncating standard output. Returns
 * false if its standard output stays in a pipe or file, where a program would take it for that of the next attempt.
 */
bool output_stream_discard(uint64_t stdout_bytes, uint64_t stderr_bytes);
