/* SPDX-License-Identifier: Apache-2.0 */
/*
 * lines.h: turns the output of an attempt into numbered lines, for task.output with "numbered".
 *
 * A line gets its number when its first byte arrives, whichever stream it belongs to. The worker sends both streams in
 * the order in which they were written, so a line has the same number in every call.
 */
#pragma once

#include "lib/handle/call.h"

#define LINE_TEXT_MAX 4096 /* bytes of a line that are delivered; more cannot be read on a screen */
#define LINE_PREFIX_MAX 32 /* room for the timestamp that the worker puts before a line */

/* The line of one stream that has not ended yet. */
struct open_line {
	int64_t number; /* 0 = there is none */
	char prefix[LINE_PREFIX_MAX], text[LINE_TEXT_MAX];
	size_t prefix_len, len;
	bool truncated;
	bool returned; /* the last byte was a carriage return, so further text replaces the line */
};

struct output_lines {
	struct zkq_call *call;
	int attempt;
	int64_t first, last; /* the numbers of the lines to deliver */
	int64_t count;       /* lines that have begun */
	struct open_line open[2];
};

/* Emits one item with the wanted lines that data ends or extends. prefix is the length of their timestamps. */
void output_lines_add(struct output_lines *lines, int stream, size_t prefix, const char *data, size_t size);
/* Returns whether all wanted lines have been delivered in full. */
bool output_lines_complete(const struct output_lines *lines);
