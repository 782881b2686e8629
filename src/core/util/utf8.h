/* SPDX-License-Identifier: Apache-2.0 */
/*
 * utf8.h: decoding and validation of UTF-8. All functions are thread-safe.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/*
 * Decodes the character at text into *code. left is the number of bytes available, at least 1. Returns the length of
 * the character in bytes, or 0 if it is not valid UTF-8.
 */
size_t utf8_read(const char *text, size_t left, uint32_t *code);
/* Returns whether the remaining bytes at text (left >= 1) are a truncated multibyte character. */
bool utf8_is_incomplete(const char *text, size_t left);
bool utf8_ok(const char *bytes, size_t len);
/* Returns whether string is valid UTF-8 without control characters, and thus suitable as a label. */
bool utf8_printable(const char *string);
/*
 * Copies len bytes to the buffer out, which holds size bytes, and appends a NUL. Invalid sequences and NUL bytes become
 * U+FFFD. Text that does not fit is truncated at a character boundary. Returns the length of the copy.
 */
size_t utf8_copy(const char *bytes, size_t len, char *out, size_t size);
