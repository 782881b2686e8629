/* SPDX-License-Identifier: Apache-2.0 */
/*
 * terminal.h: escapes untrusted text for terminals, measures its width, and queries the terminal's capabilities.
 *
 * Escaped text is valid UTF-8 with only printable characters. Every other byte is shown as \xNN: control characters
 * (C0, DEL and C1, which covers all escape sequences), invalid UTF-8, and invisible characters that reorder or hide
 * text (bidirectional controls, zero-width characters, line separators, tags, unassigned and private-use characters).
 */
#pragma once

#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

/*
 * Escapes len bytes of text into buffer (size > 0). The result is NUL-terminated, and truncated at a character boundary
 * if necessary. Returns its length.
 */
size_t terminal_safe(const char *text, size_t len, char *buffer, size_t size);
/* Writes len bytes of text to out, escaped. If lines is true, newlines and tabs pass unchanged. */
void terminal_write(FILE *out, const char *text, size_t len, bool lines);
/* Writes a string to standard output, escaping all control characters including newlines. */
void terminal_print(const char *text);
/*
 * Formats and escapes a one-line message, and returns it as a string that the caller frees. A long message loses its
 * middle, so that its beginning (the object) and its end (the next step) remain.
 */
char *terminal_message(const char *format, va_list list) __attribute__((format(printf, 1, 0)));
/*
 * Returns an escaped copy of text, which the caller frees, truncated with "…" to width columns (width <= 0 = no limit).
 * NULL becomes "-".
 */
char *terminal_cut(const char *text, int width);
/* Returns the display width of text after escaping. */
int terminal_width(const char *text);

/*
 * Decodes one UTF-8 character from len bytes at text. Returns its length, or 0 if it is invalid. *cut is set if it is
 * only incomplete.
 */
int terminal_decode(const char *text, size_t len, unsigned *character, bool *cut);
/* Returns true if a Unicode character may be written to a terminal unescaped. */
bool terminal_printable(unsigned character);

/*
 * A terminal_stream escapes output that arrives in pieces, such as a task's. Pass each piece to
 * terminal_stream_write(), and finally NULL with length 0, which also resets the colors. To keep progress bars and
 * colors readable, carriage returns, colors (ESC [ ... m) and line erasure (ESC [ ... K) pass unchanged. All other
 * sequences, such as cursor movement, window titles and clipboard access, are escaped.
 */
#define TERMINAL_ESCAPE_MAX 64 /* the longest sequence in practice, two 24-bit colors, has 40 bytes */
struct terminal_stream {
	FILE *out;
	bool raw; /* pass all data unchanged, because out is not a terminal */
	bool coloured;
	char held[TERMINAL_ESCAPE_MAX + 1]; /* an incomplete character or escape sequence from the previous piece */
	size_t held_len;
};
void terminal_stream_write(struct terminal_stream *stream, const char *data, size_t len);

enum color_when {
	COLOR_AUTO,
	COLOR_ALWAYS,
	COLOR_NEVER
};
/*
 * Returns whether to use color. COLOR_AUTO needs a terminal, a TERM other than "dumb", and an unset or empty NO_COLOR.
 */
bool terminal_color(FILE *out, enum color_when when);
/* Returns the terminal width from $COLUMNS or the terminal itself, or 0 (no limit) if out is not a terminal. */
int terminal_columns(FILE *out);
