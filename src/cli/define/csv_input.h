/* SPDX-License-Identifier: Apache-2.0 */
/*
 * csv_input.h: reads the rows of a CSV file (RFC 4180) with libcsv, strictly and without trimming spaces.
 */
#pragma once

#include "cli/common/line_reader.h"

struct csv_handler {
	/* Receives each cell without its quotes. text is not terminated, and is valid only during the call. */
	void (*on_cell)(void *context, const char *text, size_t len);
	/* Follows the last cell of a row, which began on the line with this number. An empty line is no row. */
	void (*on_row)(void *context, int number);
	void *context;
};

/*
 * Reads the remaining lines. A row may be as long as a line. Returns 0, or the exit code after printing an error, which
 * for malformed CSV proposes the --colsep that keeps quotes.
 */
int csv_input_read(struct line_input *line, char separator, const struct csv_handler *handler);
