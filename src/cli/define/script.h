/* SPDX-License-Identifier: Apache-2.0 */
/*
 * script.h: finds the local scripts that tasks run, and reads the options in their directives ("#ZKQ" lines).
 * --stream and "cron import" continue after an error, so the functions that they use return 0, or the exit code after
 * printing it. In the others, errors are fatal (fatal.h). The argument directory is the task's working directory, or
 * NULL if it has none.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/members.h"
#include "base/options.h"
#include "cli/define/layer.h"
#include "cli/files/files.h"

/* Returns the new path of the program of a command line if that is a local file that must be sent, or else NULL. */
char *script_find(const char *program, const char *directory);
/* Returns whether a path is a symbolic link to an installed binary, such as the python of a virtual environment. */
bool script_is_link_to_installed(const char *path);
/* Returns whether a local file begins with "#!". */
bool script_has_interpreter(const char *path);
/* Loads a script that a layer names, for script_free_list(). On the command line, the path "-" is standard input. */
struct script *script_load(const struct layer *layer, const char *path);
/* Adds the directives of a loaded script to a layer. */
void script_read_directives(const struct script *script, struct layer *layer);
/* Returns a new array of the directive lines that apply to a file. It is empty if the file cannot be read. */
json_t *script_list_directives(const char *path);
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
/*
 * Refuses a command that names a script with directives that were not applied. Warns about remains of Slurm. stack
 * has the layers of the task (layer.h), or is NULL if the task is a line of a file.
 */
int script_check_command(const json_t *task, const char *directory, const struct stack *stack);
/* Prints a note if a checked command runs a script below the current directory that was not copied. */
void script_note_in_place(void);
