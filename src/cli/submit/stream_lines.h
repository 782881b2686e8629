/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stream_lines.h: reads the lines of --stream. Unlike line_reader.h, it need not block, so the replies for earlier
 * lines can be printed while a pipe is silent.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Set fd and name, and zero the rest. The caller frees data. */
struct stream_lines {
	int fd;
	const char *name; /* for messages */
	char *data;
	size_t start, end, size; /* the unused input is from start to end */
	int64_t number;          /* of the line last returned */
	bool ended;              /* fd has reached its end */
};

enum lines_result {
	LINES_ONE,
	LINES_NONE_YET,
	LINES_END,
	LINES_BAD
};

/*
 * Stores the next non-empty line in *line, without its newline; it is valid until the next call. Waits for input only
 * if block is set. For LINES_BAD, an error has been printed and *code is the exit code.
 */
enum lines_result stream_lines_next(struct stream_lines *lines, bool block, char **line, int *code);
