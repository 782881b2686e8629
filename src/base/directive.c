/* SPDX-License-Identifier: Apache-2.0 */
/*
 * directive.c: recognizes "#ZKQ" lines, and the commands that execute a script; see directive.h.
 */
#include "config.h"

#include "base/directive.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/conf.h"
#include "core/util/alloc.h"

#define BLANK " \t\r"
#define SEPARATORS ";|&\n"
/* The words of a command that can precede the program or script. Versions, as in python3.11, are ignored. */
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
	char *name = xstrndup(base, 1 + strcspn(base + (*base != '\0'), "0123456789"));
	const bool launches = has_word(LAUNCHERS, name);

	free(name);
	return launches || word[0] == '-' || isdigit((unsigned char)word[0]) || strchr(word, '=');
}

char *
directive_find_script(const json_t *task, directive_lookup_fn *lookup, const void *context)
{
	const json_t *argv = json_object_get(task, "argv");
	const char *input = get_string(task, "stdin"), *text;
	bool at_program = true; /* all words of the current command so far are launchers and their options */

	for (size_t i = 0; at_program && (text = json_string_value(json_array_get(argv, i))); i++) {
		if (directive_in_text(text))
			return xstrdup("the shell command");
		for (size_t len; *text; text += len ? len : 1) {
			len = strcspn(text, SEPARATORS BLANK "'\"()<>");
			at_program |= strchr(SEPARATORS, *text) != NULL;
			if (len == 0 || !at_program)
				continue;
			char *word = xstrndup(text, len);
			if (lookup(context, word))
				return word;
			at_program = precedes_program(word);
			free(word);
		}
	}
	return argv && at_program && input && directive_in_text(input) ? xstrdup("standard input") : NULL;
}
