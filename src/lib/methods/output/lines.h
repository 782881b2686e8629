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
#define LINE_FIND_MAX 256  /* bytes of a search text; more is not typed into a field */

/* The position within a terminal control sequence (ECMA-48). The console hides these, so a search skips them. */
enum escape_state {
	ESCAPE_NONE,
	ESCAPE_BEGUN,
	ESCAPE_SEQUENCE, /* such as a color */
	ESCAPE_STRING,   /* such as a window title */
};

/* Selects some of the lines. If it is all zero, it selects every line. */
struct line_filter {
	const char *text; /* must occur in the line, ignoring the case of ASCII letters */
	size_t text_len;  /* at most LINE_FIND_MAX */
	bool omitted[2];  /* by stream */
	int64_t limit;    /* stop after this many lines; 0 = no limit */
};

/* A search examines the bytes as they arrive, so it also covers the part of a line beyond LINE_TEXT_MAX. */
struct line_search {
	char recent[LINE_FIND_MAX]; /* a ring of the last visible bytes */
	size_t count;               /* visible bytes so far */
	enum escape_state escape;
	bool found;
};

/* The line of one stream that has not ended yet. */
struct open_line {
	int64_t number; /* 0 = there is none */
	char prefix[LINE_PREFIX_MAX], text[LINE_TEXT_MAX];
	size_t prefix_len, len;
	struct line_search search;
	bool delivered; /* its later versions must then be delivered too */
	bool truncated;
	bool returned; /* the last byte was a carriage return, so further text replaces the line */
};

struct output_lines {
	struct zkq_call *call;
	int attempt;
	int64_t first, last; /* the numbers of the lines to deliver */
	int64_t count;       /* lines that have begun */
	int64_t delivered;
	struct line_filter filter;
	struct open_line open[2];
};

/* Emits one item with the wanted lines that data ends or extends. prefix is the length of their timestamps. */
void output_lines_add(struct output_lines *lines, int stream, size_t prefix, const char *data, size_t size);
/* Returns whether all wanted lines have been delivered in full. */
bool output_lines_complete(const struct output_lines *lines);
