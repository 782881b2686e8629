/* SPDX-License-Identifier: Apache-2.0 */
/*
 * utf8.h: reading and checking UTF-8.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/*
 * Length of the character at text, of which left bytes (at least 1) remain; 0 when it is not UTF-8. *code is its
 * number.
 */
size_t utf8_read(const char *text, size_t left, uint32_t *code);
/* Returns whether the left bytes (at least 1) at text are the beginning of a longer character. */
bool utf8_is_incomplete(const char *text, size_t left);
bool utf8_ok(const char *bytes, size_t len);
/* Whether it is UTF-8 without control characters, so that it can be a label. */
bool utf8_printable(const char *string);
/*
 * Copies text to out, of size bytes, and ends it with a NUL. Bytes that are not UTF-8, and NULs, become U+FFFD. What
 * does not fit is cut off between two characters. Returns the length.
 */
size_t utf8_copy(const char *bytes, size_t len, char *out, size_t size);
