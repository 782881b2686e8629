/* SPDX-License-Identifier: Apache-2.0 */
/*
 * output.h: the standard output of commands: detection of write errors, and JSON and CSV output.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

struct json_t;

/*
 * output_open() ignores SIGPIPE and makes sure that descriptors 0 to 2 are in use. Call it at startup.
 *
 * output_close() flushes and closes stdout, and returns code. If output was lost, it prints "program: cannot write
 * standard output: ..." on stderr and returns lost_code instead. A reader that closed the pipe early, as head -1 does,
 * is not an error.
 */
void output_open(void);
int output_close(const char *program, int code, int lost_code);
/* Returns true if a write to stdout has already failed, so that the caller can stop printing. */
bool output_broken(void);
/* Flushes stdout. Returns true if any output was lost, except when the reader of a pipe closed it early. */
bool output_lost(void);
/*
 * Like output_lost(), but a closed pipe also counts as lost. Use it for new ids, which the user cannot get elsewhere.
 */
bool output_unread(void);

/*
 * Prints one CSV field (RFC 4180), quoted if necessary. Text that a spreadsheet would take for a formula gets a leading
 * apostrophe. Unprintable characters are escaped only on a terminal.
 */
void output_csv(FILE *out, const char *text, size_t len);
/* Prints a JSON value without a newline. Characters that could affect a terminal are escaped. */
void output_json(FILE *out, const struct json_t *value);
