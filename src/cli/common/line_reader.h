/* SPDX-License-Identifier: Apache-2.0 */
/*
 * line_reader.h: reads lines of user input, such as ids or variables. The line length is limited, so a wrong file such
 * as /dev/zero cannot exhaust memory.
 */
#pragma once

#include <stddef.h>
#include <stdio.h>

struct line_input {
	FILE *in;
	const char *name; /* for messages: "standard input" or the file */
	int number;       /* the number of the last line read */
	char *text;       /* the caller's buffer of size bytes; receives the line without its line ending */
	size_t size;
};

/*
 * Reads the next line into text. Returns 1, or 0 at the end of the file. If the line is too long, contains a NUL byte
 * or cannot be read, prints an error, sets *code to the exit code and returns -1.
 */
int line_reader_next(struct line_input *input, int *code);
