/* SPDX-License-Identifier: Apache-2.0 */
/*
 * wrap.h: breaks lines between words, where a terminal would break them within one. The text must already be escaped,
 * but may contain colors. The functions are for the main thread only.
 */
#pragma once

#include <stdio.h>

/*
 * Writes text, which has no newline, starting at the given column, so that it fits width columns (0 = no limit).
 * Further lines start at indent. A suggested zkq command stays on one line, so that it can be copied.
 */
void wrap_write(FILE *out, const char *text, int column, int indent, int width);
/* Prints the line "PROGRAM: TEXT" on standard error. */
void wrap_message(const char *program, const char *text);
/*
 * If standard output is a terminal, wraps the lines that are printed to it until wrap_end(), which writes them. A line
 * continues below its first word if it is indented, and otherwise at indent. The calls do not nest.
 */
void wrap_begin(int indent);
/* Does nothing unless wrap_begin() is in effect. */
void wrap_end(void);
