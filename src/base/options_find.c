/* SPDX-License-Identifier: Apache-2.0 */
/*
 * options_find.c: looks up rows in option tables, for the parser, the help text and completion.
 */
#include "config.h"

#include <string.h>

#include "base/options.h"

const struct option_row *
options_find(const struct options *options, const char *name)
{
	for (int t = 0; t < OPTION_TABLES_MAX && options->tables[t]; t++)
		for (const struct option_row *row = options->tables[t]; row->name; row++)
			if (strcmp(row->name, name) == 0)
				return row;
	return NULL;
}
