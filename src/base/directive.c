/* SPDX-License-Identifier: Apache-2.0 */
/*
 * directive.c: recognizes "#ZKQ" lines, and the commands that execute a script; see directive.h.
 */
#include "config.h"

#include "base/directive.h"

#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/conf.h"
#include "core/util/alloc.h"

#define BLANK " \t\r"
#define SEPARATORS ";|&\n"
#define DELIMITERS SEPARATORS BLANK "'\"`()<>"
#define SEARCH_BYTES_MAX (32 << 20) /* bounds the time for a long command with many items */
#define DIGITS "0123456789"
/* The programs that certainly execute the script that follows them. Versions, as in python3.11, are ignored. */
#define LAUNCHERS \
	". ash bash csh dash do env exec fish julia ksh nice node nohup perl php pipefail python Rscript ruby " \
	"setsid sh source stdbuf sudo tcsh then time timeout zsh"

enum directive_line
directive_classify(const char *text)
{
	const size_t len = strlen(DIRECTIVE_MARKER);

	text += strspn(text, BLANK);
	if (*text != '#')
		return strchr("\n", *text) ? LINE_COMMENT : LINE_COMMAND;
	if (strncmp(text, DIRECTIVE_MARKER, len) == 0 && !isalnum((unsigned char)text[len]) && text[len] != '_')
		return strchr(BLANK "\n", text[len]) ? LINE_DIRECTIVE : LINE_MISSPELLED;
	text += 1 + strspn(text + 1, BLANK);
	const size_t letters = strspn(text, "ZKQzkq");
	return letters == len - 1 && text[letters + strspn(text + letters, BLANK ":")] == '-' && text[letters] != '-'
	    ? LINE_MISSPELLED
	    : LINE_COMMENT;
}

bool
directive_in_text(const char *text)
{
	for (size_t len; *text; text += len + (text[len] == '\n')) {
		const enum directive_line kind = directive_classify(text);

		len = strcspn(text, "\n");
		if (kind == LINE_DIRECTIVE || kind == LINE_MISSPELLED)
			return true;
		if (kind == LINE_COMMAND && memmem(text, len, "<<", 2))
			break;
	}
	return false;
}

/* Returns whether the program of a command is still to come after this word. */
static bool
precedes_program(const char *word)
{
	const char *base = basename(word);
	char *name = xstrndup(base, 1 + strcspn(base + (*base != '\0'), DIGITS));
	const bool launches = has_word(LAUNCHERS, name);

	free(name);
	return launches || word[0] == '-' || isdigit((unsigned char)word[0]) || strchr(word, '=');
}

struct search {
	directive_lookup_fn *lookup;
	void *context;
	size_t bytes;    /* the total length of the searched arguments */
	bool at_program; /* all words of the current command so far are launchers and their options */
};

static char *
search_argument(struct search *search, const char *text)
{
	/* Otherwise the argument may be data, even if it looks like a shell command. */
	const bool is_code = search->at_program;

	if (is_code && directive_in_text(text))
		return xstrdup("the shell command");
	search->bytes += strlen(text) + 1;
	/* The name of a file may contain delimiters. */
	if (strpbrk(text, DELIMITERS) && strlen(text) <= NAME_MAX && search->lookup(search->context, text, is_code))
		return xstrdup(text);
	for (size_t len; *text; text += len ? len : 1) {
		len = strcspn(text, DELIMITERS);
		search->at_program |= is_code && strchr(SEPARATORS, *text);
		if (len == 0)
			continue;
		char *word = xstrndup(text, len);
		const char *value = strchr(word, '=');
		if (search->lookup(search->context, value ? value + 1 : word, search->at_program && !value))
			return word;
		search->at_program = search->at_program && precedes_program(word);
		free(word);
	}
	return NULL;
}

/* Returns a copy of text with {} and {N} replaced by the item or its columns. */
static char *
insert_item(const char *text, const json_t *item)
{
	const char *const start = text;
	char *result;
	size_t len;
	FILE *out = xcheck(open_memstream(&result, &len));

	for (; *text; text++) {
		const char *end = *text == '{' ? text + 1 + strspn(text + 1, DIGITS) : "";
		const size_t column = *end == '}' && end > text + 1 ? strtoul(text + 1, NULL, 10) - 1 : 0;
		const char *value = json_string_value(json_is_array(item) ? json_array_get(item, column) : item);

		/* A template can repeat a huge item, so insert no more than a path can have. */
		if (*end == '}' && value &&
		    (size_t)ftell(out) + strnlen(value, PATH_MAX) < (size_t)(text - start) + PATH_MAX) {
			fputs(value, out);
			text = end;
		} else {
			fputc(*text, out);
		}
	}
	fclose(out);
	return result;
}

/* item is NULL unless the task is an array. */
static char *
search_command(struct search *search, const json_t *argv, const json_t *item)
{
	const char *text;
	char *found = NULL;
	bool uses_item = false;

	search->at_program = true;
	for (size_t i = 0;
	     !found && search->bytes < SEARCH_BYTES_MAX && (text = json_string_value(json_array_get(argv, i))); i++) {
		char *argument = item && strchr(text, '{') ? insert_item(text, item) : xstrdup(text);

		search->bytes += strlen(text); /* empty items make the argument shorter than its template */
		uses_item |= strcmp(argument, text) != 0;
		found = search_argument(search, argument);
		free(argument);
	}
	text = json_string_value(json_is_array(item) ? json_array_get(item, 0) : item);
	return found || uses_item || !text ? found : search_argument(search, text);
}

char *
directive_find_script(const json_t *task, directive_lookup_fn *lookup, void *context)
{
	const json_t *argv = json_object_get(task, "argv"), *items = json_object_get(task, "items");
	const char *input = get_string(task, "stdin"), *range = get_string(task, "array");
	struct search search = { .lookup = lookup, .context = context };
	json_t *first_index = range ? json_stringn(range, strspn(range, DIGITS)) : NULL;
	char *found = search_command(&search, argv, first_index);

	json_decref(first_index);
	if (!found && argv && search.at_program && input && directive_in_text(input))
		return xstrdup("standard input");
	for (size_t i = 0; !found && argv && i < json_array_size(items) && search.bytes < SEARCH_BYTES_MAX; i++)
		found = search_command(&search, argv, json_array_get(items, i));
	return found;
}
