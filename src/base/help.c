/* SPDX-License-Identifier: Apache-2.0 */
/*
 * help.c: formats the output of --help and --help-all.
 */
#include "config.h"

#include "base/help.h"

#include <assert.h>
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"

/* The width of a standard terminal. */
#define HELP_WIDTH 80
/* The column in which the description of an option starts. */
#define HELP_COLUMN 28

/* Prints text and a newline. The cursor must be in column indent, where continuation lines start too. */
static void
print_wrapped(const char *text, int indent, FILE *out)
{
	int column = indent;

	for (text += strspn(text, " \n"); *text; text += strspn(text, " \n")) {
		const int len = (int)strcspn(text, " \n");

		if (column > indent && column + 1 + len > HELP_WIDTH)
			column = fprintf(out, "\n%*s", indent, "") - 1;
		else if (column > indent)
			column += fprintf(out, " ");
		column += fprintf(out, "%.*s", len, text);
		text += len;
	}
	putc('\n', out);
}

/* Returns the description of an option, followed by its default. The caller frees it. */
static char *
describe_option(const struct option_row *row)
{
	if (row->env && row->preset)
		return xasprintf("%s (default: $%s or %s)", row->help, row->env, row->preset);
	if (row->env)
		return xasprintf("%s (default: $%s)", row->help, row->env);
	if (row->preset)
		return xasprintf("%s (default: %s)", row->help, row->preset);
	return xstrdup(row->help);
}

static void
print_option(const struct option_row *row, FILE *out)
{
	char *description = describe_option(row);
	int column =
	    row->letter ? fprintf(out, "  -%c, --%s", row->letter, row->name) : fprintf(out, "      --%s", row->name);

	if (row->argument)
		column += fprintf(out, row->bare ? "[=%s]" : "=%s", row->argument);
	if (column > HELP_COLUMN - 2) {
		putc('\n', out);
		column = 0;
	}
	fprintf(out, "%*s", HELP_COLUMN - column, "");
	print_wrapped(description, HELP_COLUMN, out);
	free(description);
}

static void
print_table(const struct options *options, int table, FILE *out)
{
	if (!options->tables[table]->name)
		return;
	fprintf(out, "\n%s\n", options->titles[table] ? options->titles[table] : "Options:");
	for (const struct option_row *row = options->tables[table]; row->name; row++) {
		const bool refused = options->refused && strcmp(row->name, options->refused) == 0;

		if (!refused && options_find(options, row->name) == row)
			print_option(row, out);
	}
}

static void
print_everyday_options(const struct options *options, FILE *out)
{
	char *words = xstrdup(options->everyday), *rest;

	putc('\n', out);
	for (char *word = strtok_r(words, " \n", &rest); word; word = strtok_r(NULL, " \n", &rest)) {
		const struct option_row *row = options_find(options, word);

		assert(row || strchr(word, ':'));
		if (row)
			print_option(row, out);
		else
			fprintf(out, "%s\n", word);
	}
	free(words);
}

/* Prints the lines of text, the first after first_prefix and the others after prefix. */
static void
print_lines(const char *text, const char *first_prefix, const char *prefix, FILE *out)
{
	for (const char *line = text; *line;) {
		const int len = (int)strcspn(line, "\n");

		fprintf(out, "%s%.*s\n", line == text ? first_prefix : prefix, len, line);
		line += len + (line[len] == '\n');
	}
}

/* Command lists show the description as a phrase; here it becomes a sentence. */
static void
print_about(const struct options *options, FILE *out)
{
	char *sentence = xasprintf("%c%s.", toupper((unsigned char)options->about[0]), options->about + 1);

	print_wrapped(sentence, 0, out);
	free(sentence);
}

static void
print_examples(const struct options *options, FILE *out)
{
	if (options->examples)
		print_lines(options->examples, "\nExamples:\n  ", "  ", out);
}

void
help_print(const struct options *options, FILE *out)
{
	fprintf(out, "Usage: %.*s\n", (int)strcspn(options->usage, "\n"), options->usage);
	print_about(options, out);
	if (options->everyday)
		print_everyday_options(options, out);
	else
		print_table(options, 0, out);
	print_examples(options, out);
	fprintf(out, "\nAll options: %s --help-all. Manual: %s\n", options->call, options->manual);
}

void
help_print_all(const struct options *options, FILE *out)
{
	print_lines(options->usage, "Usage: ", "       ", out);
	print_about(options, out);
	for (int table = 0; table < OPTION_TABLES_MAX && options->tables[table]; table++)
		print_table(options, table, out);
	if (options->notes) {
		putc('\n', out);
		print_wrapped(options->notes, 0, out);
	}
	print_examples(options, out);
	fprintf(out, "\nManual: %s\n", options->manual);
}
