/* SPDX-License-Identifier: Apache-2.0 */
/*
 * output.h: what a command prints on stdout: checked, as a table, as JSON or as CSV.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

struct json_t;

/*
 * Flushes and closes stdout. Returns code, or lost_code when something printed did not arrive; then "program: cannot
 * write standard output: ..." is said on stderr. A reader that went away (head -1) is no failure of ours: code,
 * silently; for that, SIGPIPE must be ignored: output_open() does it and makes sure that descriptors 0-2 are taken.
 */
void output_open(void);
int output_close(const char *program, int code, int lost_code);
/* Whether writing to stdout has failed already: nothing more need be printed. */
bool output_broken(void);
/*
 * Writes out what was printed. True when that, or something before, is lost; not when the reader of a pipe went away:
 * it has what it wanted.
 */
bool output_lost(void);
/* The same, but true also when the reader went away: it may have read none of it. For ids, which nobody else tells. */
bool output_unread(void);

/* One field of CSV (RFC 4180): quoted when it must be. Bytes are as they are, on a terminal made harmless. */
void output_csv(FILE *out, const char *text, size_t len);
/* Prints a JSON value without a newline. Characters that could affect a terminal are escaped. */
void output_json(FILE *out, const struct json_t *value);
