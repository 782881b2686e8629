/* SPDX-License-Identifier: Apache-2.0 */
/*
 * print.h: prints text from the tree, from files and from peers safely.
 *
 * Only a format is trusted. On standard output and standard error, every argument is escaped as in base/terminal.h, so
 * it can neither forge a line nor control a terminal. Newlines and control sequences therefore belong in the format.
 * Other streams are not affected. Use fwrite() for data that must stay exact.
 *
 * tests/lint/calls checks that no command uses printf(), puts() or their variants in the C library.
 */
#pragma once

#include <stdarg.h>
#include <stdio.h>

/* Like vfprintf() and fprintf(), without numbered arguments. Returns the number of bytes, or -1 on a write error. */
int print_vformat(FILE *out, const char *format, va_list list) __attribute__((format(printf, 2, 0)));
int print_format(FILE *out, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Like print_format() for standard output. */
int print_out(const char *format, ...) __attribute__((format(printf, 1, 2)));

/*
 * A command that zkq proposes must reach the same cluster as the running one. names are those of the commands that
 * connect, such as "cron run", and end with NULL. options is text for a shell that begins with a space; NULL = none.
 * Both are borrowed.
 */
void print_set_commands(const char *const *names);
void print_set_connection(const char *options);
/*
 * Returns a copy of text, which the caller frees, with those options after the name of each command that it mentions.
 * The functions above and the messages of cli.h do this for formats, but never for arguments, which may be data.
 */
char *print_add_connection(const char *text);
/*
 * Does the same for an argument that zkq itself has worded, such as the message or hint of an error. The result is
 * valid as long as text, which may be NULL.
 */
const char *print_advice(const char *text);
/* Returns a new formatted string, unescaped, with those options in each command that begins in the format. */
char *print_compose(const char *format, va_list list) __attribute__((format(printf, 1, 0)));
