/* SPDX-License-Identifier: Apache-2.0 */
/*
 * table.h: prints text tables whose columns fit their contents and the terminal width. Unprintable characters in cells
 * are escaped.
 */
#pragma once

#include <stdbool.h>
#include <stdio.h>

struct table;

struct table_column {
	const char *title;
	bool right;        /* align to the right, as for numbers */
	int max;           /* maximum width; 0 = unlimited */
	const char *field; /* the column's name for table_choose() */
	bool extra;        /* shown only if chosen explicitly; such columns come last */
	bool optional;     /* unless chosen, shown only on a terminal, and only if a cell is not NULL */
	bool hidden; /* not printed unless chosen; unlike extra, this may change until the first rows are printed */
	int drop;    /* on a narrow terminal, columns are omitted in this order, starting at 1; 0 = never */
	int least;   /* minimum width to which a narrow terminal may shrink the column; 0 = never shrink */
	bool dotted; /* unless chosen, a narrow terminal shows only what follows the last dot of each cell */
	bool whole;  /* never truncate a cell, because users copy it; a long one shifts the rest of its row */
};

/* Creates an empty table. columns must stay valid until table_free(). */
struct table *table_new(const struct table_column *columns, int count);
void table_free(struct table *table);
/*
 * Selects and orders the columns by a list such as "id,state"; NULL selects all that are not extra. The table must be
 * empty. Returns false for an unknown field, which *unknown then points to (*len bytes, not NUL-terminated).
 */
bool table_choose(struct table *table, const char *fields, const char **unknown, int *len);
/* Returns whether the column with this field is selected. */
bool table_has_column(const struct table *table, const char *field);
/* Appends a row. cells has one string per column, which is copied; NULL prints as "-". */
void table_row(struct table *table, const char *const *cells);
/* Sets the color of a cell in the last row to an ANSI SGR code, such as 31 for red. */
void table_color(struct table *table, int column, int sgr);
int table_rows(const struct table *table);
/* Removes the rows after they were printed. Later rows continue the same table, without a new header. */
void table_clear(struct table *table);
/* Truncates the last column instead of wrapping it, so that each row takes one line. */
void table_truncate_rows(struct table *table);
/*
 * Prints the table. width is the terminal width, or 0 for no limit. To fit it, other columns are omitted or shrunk
 * first, and then the last column is wrapped.
 */
void table_print(struct table *table, FILE *out, bool header, bool color, int width);
