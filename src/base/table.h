/* SPDX-License-Identifier: Apache-2.0 */
/*
 * table.h: rows of text in columns, as wide as they need be, cut to the terminal. Cells are made harmless.
 */
#pragma once

#include <stdbool.h>
#include <stdio.h>

struct table;

struct table_column {
	const char *title;
	bool right;        /* numbers: aligned to the right */
	int max;           /* columns at most; 0 = as wide as it is */
	const char *field; /* its name in a choice of columns */
	bool extra;        /* shown only when chosen; these come last */
	int drop;          /* on a narrow terminal: 1 is left out first, then 2 ...; 0 = never */
	int least;         /* on a narrow terminal: cut to so many columns; 0 = never cut */
	bool whole; /* ... or, as people copy it, not cut: a longer one moves the rest of its line to the right */
};

/* columns is kept until table_free(). */
struct table *table_new(const struct table_column *columns, int count);
void table_free(struct table *table);
/* Shows these columns, in this order: "id,state". False when there is no such field; then *wrong (of *len bytes, not
 * ended) is what is meant to be one. NULL chooses all that are not extra. The table must be empty. */
bool table_choose(struct table *table, const char *fields, const char **wrong, int *len);
/* Adds count cells (as many as columns) as a row; NULL = "-". They are copied. */
void table_row(struct table *table, const char *const *cells);
/* Shows a cell of the last row in a colour: an SGR number such as 31. */
void table_color(struct table *table, int column, int sgr);
int table_rows(const struct table *table);
/* Removes the rows, after they were printed. Further rows continue the table: its header is not printed again. */
void table_clear(struct table *table);
/*
 * width: columns of the terminal: the last column is cut there, after others have made room for it; 0 = nothing is cut.
 */
void table_print(struct table *table, FILE *out, bool header, bool color, int width);
