/* SPDX-License-Identifier: Apache-2.0 */
/*
 * script.h: finds the local scripts that tasks run, and applies the options in their directives ("#ZKQ" lines).
 * Functions that return an int return 0, or the exit code after printing an error. Their argument directory is the
 * task's working directory, or NULL if it has none.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/members.h"
#include "base/options.h"

struct script {
	char *path;   /* the local file; NULL = there is no script */
	char *name;   /* the path in the task's scratch directory */
	char *source; /* the regular file that is sent, of which data may be only the start; NULL = data is sent */
	char *data;
	size_t len;
	bool explicit;    /* named by --script, so the operands are only its arguments */
	bool has_options; /* the script has directives */
	/* How many arguments of --send and of --return come from directives. They precede those of the command line. */
	int send_count, return_count;
	int overridden_env_count; /* how many arguments of --env come from directives, and yield to --env-file */
	struct script *next;      /* another script that is sent in the same archive, or NULL */
};

/*
 * Loads the script that option (the value of --script, or NULL) or program (the first operand, or NULL) names, if any.
 */
int script_load(const char *option, const char *program, const char *directory, struct script *script);
/* Parses the command line again with the directives of a loaded script, so call this before using any other option. */
int script_apply_directives(struct script *script);
/* Returns a new array of the directive lines that apply to a file. It is empty if the file cannot be read. */
json_t *script_list_directives(const char *path);
/* Frees what a loaded script owns, and zeroes it. */
void script_clear(struct script *script);
/*
 * Splits a line into words in place. Quotes, backslashes and comments work as in a shell, but nothing is expanded.
 * Returns false if a quote is not closed.
 */
bool script_split_words(char *line, struct option_list *words);
/*
 * If the program of a task from a line of --file or --stream is a local script, adds it to the list *scripts, and makes
 * the task run the copy. Refuses directives. The caller must send the scripts with the task.
 */
int script_load_line(json_t *task, const char *directory, struct script **scripts);
void script_free_list(struct script *scripts);
/* Refuses a task whose program is a script with directives that were not applied. Warns about remains of Slurm. */
int script_check_command(const json_t *task, const char *directory);
/* Prints a note if a checked command runs a script below the current directory that was not copied. */
void script_note_in_place(void);
