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
#define DELIMITERS BLANK ";|&\n'\"`()<>"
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

/* Returns whether the program is still to come after this word: a launcher, or its option, duration or assignment. */
static bool
precedes_program(const char *word)
{
	char *name = xstrdup(basename(word)), *version = name + strcspn(name, DIGITS);

	if (!version[strspn(version, DIGITS ".")])
		*version = '\0';
	const bool launches = has_word(LAUNCHERS, name);
	free(name);
	return launches || word[0] == '-' || strchr(word, '=') ||
	    (isdigit((unsigned char)word[0]) && strlen(word + strspn(word, DIGITS ".")) <= 1);
}

static char *
search_shell_command(const char *text, directive_lookup_fn *lookup, void *context)
{
	char *copy = xstrdup(text), *rest, *word = strtok_r(copy, DELIMITERS, &rest);

	while (word && precedes_program(word))
		word = strtok_r(NULL, DELIMITERS, &rest);
	char *found = word && lookup(context, word, false) ? xstrdup(word) : NULL;
	free(copy);
	return found;
}

char *
directive_find_script(const json_t *task, directive_lookup_fn *lookup, void *context)
{
	const json_t *argv = json_object_get(task, "argv");
	const char *word;
	bool is_code = false; /* the word follows an option such as -c or -ec */

	if ((word = get_string(task, "shell")))
		return directive_in_text(word) ? xstrdup("the shell command")
					       : search_shell_command(word, lookup, context);
	for (size_t i = 0; (word = json_string_value(json_array_get(argv, i))); i++) {
		if (is_code && word[0] != '-')
			return directive_in_text(word) ? xstrdup("the shell command")
						       : search_shell_command(word, lookup, context);
		if (!precedes_program(word))
			return lookup(context, word, i == 0) ? xstrdup(word) : NULL;
		is_code |= word[0] == '-' && word[1] != '-' && strchr(word, 'c');
	}
	return argv && directive_in_text(get_string_or(task, "stdin", "")) ? xstrdup("standard input") : NULL;
}
