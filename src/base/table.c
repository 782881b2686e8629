/* SPDX-License-Identifier: Apache-2.0 */
/*
 * table.c: lays out and prints text tables.
 */
#include "config.h"

#include "base/table.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/terminal.h"
#include "base/wrap.h"
#include "core/util/alloc.h"

#define GAP 2          /* spaces between columns */
#define LAST_MIN 8     /* the last column is never truncated below this width */
#define LAST_WANTED 40 /* omit other columns until the last one, usually a reason, has this width */
#define BELOW_INDENT 4 /* of text that continues below its row */

struct cell {
	char *text;
	int sgr;
};

struct table {
	const struct table_column *columns;
	int column_count, row_count, row_room;
	struct cell *cells; /* row_count * column_count cells, in row-major order */
	int *widths;
	int *shown, shown_count; /* indexes of the columns to print */
	bool chosen;             /* the user selected the columns, so none is omitted */
	bool truncates;          /* see table_truncate_rows() */
	bool continued;          /* earlier rows have been printed */
};

struct table *
table_new(const struct table_column *columns, int count)
{
	struct table *table = xcalloc(1, sizeof *table);

	table->columns = columns;
	table->column_count = count;
	table->widths = xcalloc((size_t)count, sizeof *table->widths);
	for (int i = 0; i < count; i++)
		table->widths[i] = terminal_width(columns[i].title);
	table_choose(table, NULL, NULL, NULL);
	return table;
}

static void
table_show(struct table *table, int column)
{
	table->shown = xreallocarray(table->shown, (size_t)table->shown_count + 1, sizeof *table->shown);
	table->shown[table->shown_count++] = column;
}

bool
table_choose(struct table *table, const char *fields, const char **unknown, int *len)
{
	assert(table->row_count == 0);
	table->shown_count = 0;
	table->chosen = fields != NULL;
	for (int i = 0; !fields && i < table->column_count; i++)
		if (!table->columns[i].extra)
			table_show(table, i);
	for (const char *p = fields; p; p = *p ? p + 1 : NULL) {
		int n = (int)strcspn(p, ","), i = 0;

		while (i < table->column_count &&
		    (strncasecmp(table->columns[i].field, p, (size_t)n) != 0 || table->columns[i].field[n]))
			i++;
		if (i == table->column_count || !n) {
			*unknown = p;
			*len = n;
			return false;
		}
		table_show(table, i);
		p += n;
	}
	return true;
}

bool
table_has_column(const struct table *table, const char *field)
{
	for (int i = 0; i < table->shown_count; i++)
		if (strcmp(table->columns[table->shown[i]].field, field) == 0)
			return true;
	return false;
}

void
table_clear(struct table *table)
{
	for (int i = 0; i < table->row_count * table->column_count; i++)
		free(table->cells[i].text);
	table->row_count = 0;
	table->continued = true;
}

void
table_free(struct table *table)
{
	if (!table)
		return;
	table_clear(table);
	free(table->cells);
	free(table->widths);
	free(table->shown);
	free(table);
}

void
table_row(struct table *table, const char *const *cells)
{
	if (table->row_count == table->row_room) {
		table->row_room = table->row_room ? table->row_room * 2 : 64;
		table->cells = xreallocarray(table->cells, (size_t)table->row_room * (size_t)table->column_count,
		    sizeof *table->cells);
	}
	struct cell *row = table->cells + (size_t)table->row_count * (size_t)table->column_count;
	memset(row, 0, (size_t)table->column_count * sizeof *row);
	for (int k = 0; k < table->shown_count; k++) {
		const int i = table->shown[k], max = table->columns[i].max;

		free(row[i].text); /* a column may be chosen twice */
		row[i].text = terminal_cut(cells[i], table->columns[i].whole ? 0 : max);
		int width = terminal_width(row[i].text);
		if (max && width > max)
			width = max;
		if (width > table->widths[i])
			table->widths[i] = width;
	}
	table->row_count++;
}

void
table_color(struct table *table, int column, int sgr)
{
	table->cells[(table->row_count - 1) * table->column_count + column].sgr = sgr;
}

void
table_truncate_rows(struct table *table)
{
	table->truncates = true;
}

int
table_rows(const struct table *table)
{
	return table->row_count;
}

/* Returns the width left for the last column on a terminal of the given width. */
static int
last_column_width(const struct table *table, int width)
{
	int used = 0;

	for (int i = 0; i < table->shown_count - 1; i++)
		used += table->widths[table->shown[i]] + GAP;
	return width - used;
}

/* Returns the position in table->shown of the column to omit first, or -1 if none may be omitted. */
static int
least_important_column(const struct table *table)
{
	int found = -1;

	for (int i = 0; i < table->shown_count - 1; i++) {
		int rank = table->columns[table->shown[i]].drop;

		if (rank && (found < 0 || rank < table->columns[table->shown[found]].drop))
			found = i;
	}
	return found;
}

static void
omit_column(struct table *table, int at)
{
	table->shown_count--;
	memmove(table->shown + at, table->shown + at + 1, (size_t)(table->shown_count - at) * sizeof *table->shown);
}

static bool
has_values(const struct table *table, int column)
{
	for (int r = 0; r < table->row_count; r++)
		if (strcmp(table->cells[r * table->column_count + column].text, "-") != 0)
			return true;
	return false;
}

static void
shorten_dotted(struct table *table, int column)
{
	table->widths[column] = terminal_width(table->columns[column].title);
	for (int r = 0; r < table->row_count; r++) {
		char *text = table->cells[r * table->column_count + column].text;
		const char *dot = strrchr(text, '.');

		if (dot)
			memmove(text, dot + 1, strlen(dot));
		if (terminal_width(text) > table->widths[column])
			table->widths[column] = terminal_width(text);
	}
}

/* Omits and shrinks other columns until the last one has a readable width. */
static void
fit_to_width(struct table *table, int width)
{
	int last = table->widths[table->shown[table->shown_count - 1]];
	int wanted = last < LAST_WANTED ? last : LAST_WANTED, at;

	for (int i = 0; i < table->shown_count && !table->chosen; i++)
		if (table->columns[table->shown[i]].dotted && last_column_width(table, width) < wanted)
			shorten_dotted(table, table->shown[i]);
	while (!table->chosen && last_column_width(table, width) < wanted && (at = least_important_column(table)) >= 0)
		omit_column(table, at);
	for (int i = 0; i < table->shown_count - 1; i++) {
		int column = table->shown[i], least = table->columns[column].least;
		int missing = wanted - last_column_width(table, width);

		if (least && missing > 0 && table->widths[column] > least)
			table->widths[column] =
			    table->widths[column] - missing > least ? table->widths[column] - missing : least;
	}
}

/* Ends the text after a whole word, if there is one. */
static void
print_truncated(FILE *out, const char *text, int room)
{
	char *cut = terminal_cut(text, room > LAST_MIN ? room : LAST_MIN), *space = strrchr(cut, ' ');

	if (space && strcmp(cut, text) != 0)
		strcpy(space + 1, "\xe2\x80\xa6");
	fputs(cut, out);
	free(cut);
}

/* Prints the cell with index at in table->shown, at the given position of its line. Returns that of the next cell. */
static int
print_cell(const struct table *table, FILE *out, int at, const char *text, int sgr, int position, int width)
{
	const struct table_column *column = &table->columns[table->shown[at]];
	const int column_width = table->widths[table->shown[at]];
	const bool last = at == table->shown_count - 1;
	const int whole_max = table->truncates ? column->max : 0;
	char *cut = terminal_cut(text, last || column->whole ? whole_max : column_width);
	const int used = terminal_width(cut), pad = column_width > used ? column_width - used : 0;
	const bool wraps = width > 0 && !table->truncates;
	const int extent = last && !column->right ? used : used + pad;

	if (wraps && at > 0 && used > 0 && position + extent > width && width - position < LAST_WANTED)
		position = fprintf(out, "\n%*s", BELOW_INDENT, "") - 1;
	int next = position + used + pad + GAP;

	if (column->right)
		fprintf(out, "%*s", pad, "");
	if (sgr)
		fprintf(out, "\x1b[%dm", sgr);
	if (wraps && position + used > width)
		wrap_write(out, cut, position, position, width);
	else if (last && width > 0 && position + used > width)
		print_truncated(out, cut, width - position);
	else
		fputs(cut, out);
	if (sgr)
		fputs("\x1b[0m", out);
	/* Below a cell that is wider than its column, the rest of the row stays in its columns. */
	if (!last && wraps && used > column_width)
		next = fprintf(out, "\n%*s", position + column_width + GAP, "") - 1;
	else if (!last && (!wraps || next <= width))
		fprintf(out, "%*s", GAP + (column->right ? 0 : pad), "");
	free(cut);
	return next;
}

void
table_print(struct table *table, FILE *out, bool header, bool color, int width)
{
	int position = 0;

	header &= !table->continued;
	for (int i = table->shown_count - 1; i >= 0 && !table->chosen && !table->continued; i--) {
		const struct table_column *column = &table->columns[table->shown[i]];

		if (column->hidden || (column->optional && (width == 0 || !has_values(table, table->shown[i]))))
			omit_column(table, i);
	}
	if (width > 0)
		fit_to_width(table, width);
	for (int i = 0; header && i < table->shown_count; i++)
		position = print_cell(table, out, i, table->columns[table->shown[i]].title, 0, position, width);
	if (header)
		putc('\n', out);
	for (int r = 0; r < table->row_count; r++) {
		const struct cell *row = table->cells + (size_t)r * (size_t)table->column_count;

		position = 0;
		for (int i = 0; i < table->shown_count; i++)
			position = print_cell(table, out, i, row[table->shown[i]].text,
			    color ? row[table->shown[i]].sgr : 0, position, width);
		putc('\n', out);
	}
}
