/* SPDX-License-Identifier: Apache-2.0 */
/*
 * print.h: makes printf(), fprintf(), puts() and fputs() safe for text from the tree, from files and from peers.
 *
 * On standard output and standard error, only the program's own string constants are written unchanged. Any other
 * string is escaped as in base/terminal.h, so it can neither forge a line nor control a terminal, whether or not the
 * caller has thought of that. Other streams are not affected. Use fwrite() for data that must stay exact.
 *
 * cli.h includes this header, and tests/lint/calls checks that no command reaches the functions of the C library.
 */
#pragma once

#include <stdarg.h>
#include <stdio.h>

/* Like vfprintf() and fprintf(), without numbered arguments. Returns the number of bytes, or -1 on a write error. */
int print_vformat(FILE *out, const char *format, va_list list) __attribute__((format(printf, 2, 0)));
int print_format(FILE *out, const char *format, ...) __attribute__((format(printf, 2, 3)));

/*
 * A command that zkq proposes must reach the same cluster as the running one. names are those of the commands that
 * connect, such as "cron run", and end with NULL. options is text for a shell that begins with a space; NULL = none.
 * Both are borrowed.
 */
void print_set_commands(const char *const *names);
void print_set_connection(const char *options);
/*
 * Returns a copy of text, which the caller frees, with those options after the name of each command that it mentions.
 * The functions above do this for formats and constants, but never for other strings, which may be data.
 */
char *print_add_connection(const char *text);

#undef printf
#undef fprintf
#define printf(...) print_format(stdout, __VA_ARGS__)
#define fprintf(...) print_format(__VA_ARGS__)
#define puts(text) print_format(stdout, "%s\n", text)
#define fputs(text, out) print_format(out, "%s", text)
