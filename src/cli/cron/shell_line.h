/* SPDX-License-Identifier: Apache-2.0 */
/*
 * shell_line.h: heuristics for the command of a crontab line. They do not parse the shell language completely, so a
 * wrong answer must be harmless.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

/*
 * Runs "$0" "$@" and exits with its exit code once all its descendants have ended: they inherit the pipe of the command
 * substitution as descriptor 7. Unlike "wait", this covers subshells and disowned jobs, and works with any $SHELL.
 */
#define WAIT_FOR_DESCENDANTS "exec 6>&1; exit $(\"$0\" \"$@\" 7>&1 >&6 6>&-; echo $?)"

/*
 * Finds the word that describes the command best: "backup.py" in "cd / && nice python3 /opt/backup.py". Returns a
 * pointer into command and sets *len, which is 0 if there is no such word.
 */
const char *shell_line_subject(const char *command, size_t *len);

/* Whether word is a keyword or a common builtin of the shell. */
bool shell_line_is_builtin(const char *word);

/* Removes the "&" that ends command, and a comment after it, in place. Returns whether there was one. */
bool shell_line_drop_final_ampersand(char *command);

/* Whether the command may leave a process running in the background when the shell exits. */
bool shell_line_has_background(const char *command);

/* Whether the command uses a program such as screen(1), which detaches processes so that nothing can wait for them. */
bool shell_line_starts_daemon(const char *command);

/* Whether the command may call date(1), also in a command substitution. */
bool shell_line_calls_date(const char *command);
