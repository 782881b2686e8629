/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pattern.h: the patterns that restrict the value of a parameter; see "Patterns" in zkq-runbooks(7).
 *
 * A pattern is a regular expression without groups and alternatives, and always applies to the whole value. Any team
 * can choose one, and the shared zkq-web evaluates it. With regcomp() or PCRE2, a short pattern could stall that
 * server. Here, the time is at most proportional to the length of the pattern multiplied by that of the value.
 *
 * Patterns and values are UTF-8, and counts refer to characters. All functions are thread-safe.
 */
#pragma once

#include <stdbool.h>

#define PATTERN_BYTES_MAX 200
#define PATTERN_VALUE_BYTES_MAX 1024
/* A value needs one of these characters to end a quotation, or to run a command, in the text of a script. */
#define SHELL_SYNTAX "$`'\";&|<>()"

/* Returns NULL if the pattern is valid, or else a static text that names the mistake and what to write instead. */
const char *pattern_check(const char *pattern);
/* Returns whether a valid pattern matches all of the value. It never does if that is too long, or is not UTF-8. */
bool pattern_matches(const char *pattern, const char *value);
/* Returns the first character of a UTF-8 value that a valid pattern accepts at no position, or NULL. */
const char *pattern_find_refused(const char *pattern, const char *value);
/* Returns whether a valid pattern accepts an ASCII character at some position of a value. */
bool pattern_accepts_character(const char *pattern, char character);
