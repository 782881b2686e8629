/* SPDX-License-Identifier: Apache-2.0 */
/*
 * line_input.h: reads lines of user input, such as ids or variables, by the rule of text_line.h. The length of a line
 * and of the whole input are limited, so a wrong or endless file cannot exhaust memory.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

struct line_input {
	FILE *in;
	const char *name; /* for messages: "standard input" or the file */
	char *text;       /* the caller's buffer of size bytes; receives the line without its line ending */
	size_t size;
	int lines_max;      /* including empty lines; 0 = no limit */
	int mib_max;        /* of the whole input; 0 = no limit */
	bool null;          /* lines end with NUL instead of a newline, and keep every other byte */
	const char *advice; /* appended to the message about a NUL byte or a carriage return; may be NULL */

	/* Set by line_input_next(): */
	int number;        /* of the last line read */
	size_t len;        /* of that line */
	size_t bytes;      /* of all lines so far */
	char problem[512]; /* why that line is invalid, or "" */
};

/*
 * Reads the next line into text. Returns 1, or 0 at the end of the file. Returns -1 and sets problem if the line is not
 * text or exceeds a limit. Returns -1 with an empty problem, and sets errno, if the file cannot be read.
 */
int line_input_next(struct line_input *input);
/* Sets the problem of the last line, and returns -1. */
int line_input_reject(struct line_input *input, const char *format, ...) __attribute__((format(printf, 2, 3)));
