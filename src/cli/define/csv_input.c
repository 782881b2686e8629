/* SPDX-License-Identifier: Apache-2.0 */
/*
 * csv_input.c: passes whole lines to libcsv, so that the rule for lines and the limits apply to CSV too.
 */
#include "config.h"

#include "cli/define/csv_input.h"

#include <csv.h>

#include "base/exit_codes.h"
#include "core/util/alloc.h"

struct reading {
	struct csv_parser parser;
	const struct csv_handler *handler;
	struct line_input *line;
	int row_number;   /* of the line on which the unfinished row began; 0 = between rows */
	size_t row_bytes; /* of that row */
};

static int
is_trimmed(unsigned char byte)
{
	(void)byte;
	return 0;
}

static void
on_cell(void *text, size_t len, void *context)
{
	const struct csv_handler *handler = ((struct reading *)context)->handler;

	handler->on_cell(handler->context, text, len);
}

static void
on_row(int terminator, void *context)
{
	struct reading *reading = context;

	(void)terminator;
	reading->handler->on_row(reading->handler->context, reading->row_number);
	reading->row_number = 0;
	reading->row_bytes = 0;
}

/* A missing quote shows only on a later line, so the error names the start of the row. Returns the exit code. */
static int
reject_row(struct reading *reading, const char *problem)
{
	const char separator[] = { (char)csv_get_delim(&reading->parser), '\0' };

	reading->line->number = reading->row_number;
	return line_reader_fail(reading->line, "malformed CSV: %s; to keep quotes as text, use --colsep '[%s]'",
	    problem, separator[0] == '\t' ? "\\t" : separator);
}

/* Returns the exit code. */
static int
parse_line(struct reading *reading)
{
	const struct line_input *line = reading->line;

	if (reading->row_number == 0 && line->len == 0)
		return EXIT_OK;
	if (reading->row_number == 0)
		reading->row_number = line->number;
	reading->row_bytes += line->len + 1;
	if (reading->row_bytes > line->size)
		return reject_row(reading, "the row is too long, so a closing quote may be missing");

	line->text[line->len] = '\n';
	if (csv_parse(&reading->parser, line->text, line->len + 1, on_cell, on_row, reading) > line->len)
		return EXIT_OK;
	if (csv_error(&reading->parser) != CSV_EPARSE)
		out_of_memory();
	return reject_row(reading, "quotes must enclose a whole cell, and a quote within it must be doubled");
}

int
csv_input_read(struct line_input *line, char separator, const struct csv_handler *handler)
{
	struct reading reading = { .handler = handler, .line = line };
	int code = EXIT_OK;

	if (csv_init(&reading.parser, CSV_STRICT) != 0)
		out_of_memory();
	csv_set_delim(&reading.parser, (unsigned char)separator);
	csv_set_space_func(&reading.parser, is_trimmed);
	csv_set_blk_size(&reading.parser, 64 << 10); /* by default, a long cell grows by 128 bytes at a time */

	while (code == EXIT_OK && line_reader_next(line, &code) > 0)
		code = parse_line(&reading);
	/* Every line was passed with a newline, so only an open quote can leave a row unfinished. */
	if (code == EXIT_OK && reading.row_number)
		code = reject_row(&reading, "the closing quote is missing");
	csv_free(&reading.parser);
	return code;
}
