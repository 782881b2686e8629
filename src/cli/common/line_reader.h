/* SPDX-License-Identifier: Apache-2.0 */
/*
 * line_reader.h: reads the lines of base/line_input.h for a command, and prints their errors.
 */
#pragma once

#include "base/line_input.h"

/* Like line_input_next(). When it returns -1, it has printed an error. *code is the exit code, or 0. */
int line_reader_next(struct line_input *input, int *code);
/* Prints why line_input_next() or a similar function has just returned -1. Returns the exit code. */
int line_reader_report(const struct line_input *input);
/* Prints an error about the last line, after the name of the input and the line's number. Returns the exit code. */
int line_reader_fail(const struct line_input *input, const char *format, ...) __attribute__((format(printf, 2, 3)));
