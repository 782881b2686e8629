/* SPDX-License-Identifier: Apache-2.0 */
/*
 * directive.h: recognizes directives, the "#ZKQ" lines of a script. Only the zkq command applies them, and only to a
 * script that it is given as the command. A command such as "bash job.sh" would ignore them, and is refused.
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

/* The place of a word in a command. */
enum directive_role {
	ROLE_FIRST,    /* it is searched in PATH */
	ROLE_PROGRAM,  /* it follows an interpreter or a launcher, and may be a file in the working directory */
	ROLE_ARGUMENT, /* the command may run it or use it as data, so only a file with "#!" counts */
};

/* Inspects the file that a word names, and returns whether the task must be refused. */
typedef bool directive_lookup_fn(void *context, const char *word, enum directive_role role);
/*
 * Calls lookup for each word of a task's command (zkq-task(5)) that may be a program. If lookup refuses one, or a shell
 * text or the input of an interpreter has directives, returns a name of that script for messages, which the caller
 * frees. Otherwise NULL.
 */
char *directive_find_script(const json_t *task, directive_lookup_fn *lookup, void *context);
