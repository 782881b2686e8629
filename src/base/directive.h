/* SPDX-License-Identifier: Apache-2.0 */
/*
 * directive.h: recognizes directives, the "#ZKQ" lines of a script. Only the zkq command applies them, and only to a
 * script that it is given as the command. Every other way to submit such a script must be refused, or get a warning
 * if it is uncertain whether the script is executed.
 */
#pragma once

#include <stdbool.h>

#include "base/members.h"

#define DIRECTIVE_MARKER "#ZKQ"

enum directive_line {
	LINE_COMMAND,
	LINE_COMMENT, /* also an empty line */
	LINE_DIRECTIVE,
	LINE_MISSPELLED, /* a comment that resembles a directive, such as "# zkq --cpus 2" */
};

/* Classifies the line that begins at text, and ends with a newline or a NUL. */
enum directive_line directive_classify(const char *text);
/*
 * Returns whether a script has a directive, or a misspelled one. The search ends at the first here-document, which may
 * be the text of another script.
 */
bool directive_in_text(const char *text);

/*
 * Inspects the file that a word of a command may name, and returns whether the task must be refused. executed: the word
 * is certainly executed, as the program or through an interpreter as in "sh job.sh".
 */
typedef bool directive_lookup_fn(void *context, const char *word, bool executed);
/*
 * Calls lookup for each word of a task's command (zkq-task(5)), for each of its "items" or the first index of its
 * "array". Stops at the word that lookup refuses, or at directives in a shell command or in the standard input of an
 * interpreter. Returns a name of that script for messages, which the caller frees, or NULL if there is none.
 */
char *directive_find_script(const json_t *task, directive_lookup_fn *lookup, void *context);
