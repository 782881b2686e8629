/* SPDX-License-Identifier: Apache-2.0 */
/*
 * directive.c: recognizes "#ZKQ" lines, and the commands that execute a script; see directive.h.
 */
#include "config.h"

#include "definition/text/directive.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/words.h"
#include "core/util/alloc.h"

#define BLANK " \t\r"
#define SEPARATORS ";|&\n`()" /* of the commands in a shell text */
#define DELIMITERS BLANK "'\"<>"
#define DIGITS "0123456789"
/* These run the script that follows their options. Versions, as in python3.11, are ignored. */
#define INTERPRETERS \
	". ash bash csh dash do elif else exec fish if julia ksh node perl php pipefail python Rscript ruby " \
	"sh source tcsh then zsh"
/* These run one of their later arguments. */
#define LAUNCHERS \
	"chrt doas env flock ionice mpiexec mpirun nice nohup numactl runuser setsid srun stdbuf strace su sudo " \
	"taskset time timeout xargs"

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

/* The state of reading the words of one command. */
struct search {
	directive_lookup_fn *lookup;
	void *context;
	enum directive_role next; /* of the next word that is not an option, an interpreter or a launcher */
	bool launches;            /* a launcher has been passed */
	bool has_program;
	bool submits; /* the program is zkq, which applies the directives itself */
};

static bool
is_one_of(const char *word, const char *programs)
{
	char *name = xstrdup(basename(word)), *version = name + strcspn(name, DIGITS);

	if (!version[strspn(version, DIGITS ".")])
		*version = '\0';
	const bool found = has_word(programs, name);
	free(name);
	return found;
}

/*
 * Returns whether the word names a script that must be refused. Any program may run one of its arguments, so each
 * is examined. The known interpreters and launchers only determine the role of a word.
 */
static bool
examine_word(struct search *search, const char *word)
{
	const enum directive_role role = search->next;
	const bool is_launcher = is_one_of(word, LAUNCHERS);

	search->launches |= is_launcher;
	search->submits |= is_one_of(word, "zkq zkq-submit");
	if (is_launcher || is_one_of(word, INTERPRETERS)) {
		search->next = ROLE_PROGRAM;
		return false;
	}
	if (search->submits || word[0] == '-' || strchr(word, '=') ||
	    (isdigit((unsigned char)word[0]) && strlen(word + strspn(word, DIGITS ".")) <= 1))
		return false;
	search->next = ROLE_ARGUMENT;
	const bool is_certain = !search->has_program;
	search->has_program = true;
	return search->lookup(search->context, word, is_certain ? role : ROLE_ARGUMENT);
}

/* The search ends at the first here-document, which may be the text of another script. */
static char *
search_shell_text(const char *text, directive_lookup_fn *lookup, void *context)
{
	if (directive_in_text(text))
		return xstrdup("the shell command");
	char *copy = xstrdup(text), *found = NULL;

	for (char *lines = copy, *line; !found && (line = strsep(&lines, "\n"));) {
		if (directive_classify(line) != LINE_COMMAND)
			continue;
		if (strstr(line, "<<"))
			lines = NULL;
		for (char *command, *rest; !found && (command = strsep(&line, SEPARATORS));) {
			struct search search = { lookup, context, .next = ROLE_PROGRAM };

			for (char *word = strtok_r(command, DELIMITERS, &rest); word && !found;
			     word = strtok_r(NULL, DELIMITERS, &rest))
				found = examine_word(&search, word) ? xstrdup(word) : NULL;
		}
	}
	free(copy);
	return found;
}

char *
directive_find_script(const json_t *task, directive_lookup_fn *lookup, void *context)
{
	const json_t *argv = json_object_get(task, "argv");
	struct search search = { lookup, context, .next = ROLE_FIRST };
	const char *word = get_string(task, "shell");
	char *found = word ? search_shell_text(word, lookup, context) : NULL;
	bool is_code = false; /* the word follows an option such as -c or -ec */

	for (size_t i = 0; !found && (word = json_string_value(json_array_get(argv, i))); i++) {
		const bool runs_code = search.next != ROLE_ARGUMENT || search.launches;

		if (is_code && word[0] != '-') {
			found = search_shell_text(word, lookup, context);
			search.next = ROLE_ARGUMENT;
			search.has_program = true;
		} else if (examine_word(&search, word)) {
			found = xstrdup(word);
		}
		is_code = word[0] == '-' && (is_code || (runs_code && word[1] != '-' && strchr(word, 'c')));
	}
	if (!found && argv && !search.has_program && directive_in_text(get_string_or(task, "stdin", "")))
		return xstrdup("standard input");
	return found;
}
