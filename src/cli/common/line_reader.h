/* SPDX-License-Identifier: Apache-2.0 */
/*
 * line_reader.h: reads lines of user input, such as ids or variables, by the rule of base/text_line.h. The length of a
 * line and of the whole input are limited, so a wrong or endless file cannot exhaust memory.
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

	/* Set by line_reader_next(): */
	int number;   /* of the last line read */
	size_t len;   /* of that line */
	size_t bytes; /* of all lines so far */
};

/*
 * Reads the next line into text. Returns 1, or 0 at the end of the file. If the line is not text, exceeds a limit or
 * cannot be read, prints an error, sets *code to the exit code and returns -1.
 */
int line_reader_next(struct line_input *input, int *code);
/* Prints an error about the last line, after the name of the input and the line's number. Returns the exit code. */
int line_reader_fail(const struct line_input *input, const char *format, ...) __attribute__((format(printf, 2, 3)));
