/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fatal.h: ends the command after an error.
 *
 * While a command builds a definition, it has submitted nothing and has nothing to undo, so an error ends it at once.
 * Code that can run after tasks were accepted, or within a callback of libzkq, must return the exit code instead.
 */
#pragma once

/* Closes the handle and standard output. Returns code, or the exit code for lost output. Every command ends here. */
int cli_finish(int code);
/* Ends the command with the exit code of an error that has been printed, as in cli_exit(cli_fail(...)). */
_Noreturn void cli_exit(int code);
/* Like cli_exit(), but returns if code is 0. */
void cli_exit_on_error(int code);
/* Prints an error as cli_usage() does, and ends the command. */
_Noreturn void cli_fatal_usage(const char *format, ...) __attribute__((format(printf, 1, 2)));
