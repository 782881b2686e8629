/* SPDX-License-Identifier: Apache-2.0 */
/*
 * words.h: tests, joins and quotes the words of messages and commands. All functions are thread-safe.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

bool has_prefix(const char *text, const char *prefix);
/* Returns whether word is in a list of words that are separated by spaces. */
bool has_word(const char *words, const char *word);
/* Returns "s" unless count is 1. */
const char *plural(long long count);
/* Appends to the string in a buffer of size bytes, after the separator unless the string is empty. May truncate. */
void append_format(char *buffer, size_t size, const char *separator, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* Returns the word as a shell needs it, with quotes only if necessary. The caller frees it. */
char *shell_quote(const char *word);
/* Returns whether a shell takes the word literally without quotes. */
bool shell_is_plain(const char *word);
