/* SPDX-License-Identifier: Apache-2.0 */
/*
 * return_pattern.h: the patterns of the task field "return". A pattern of glob(7) also stands for the file that has it
 * as a plain name. Patterns need not be normalized, but paths must be. The functions may be called from any thread.
 */
#pragma once

#include "base/members.h"

/* Returns whether a pattern matches a path or a directory above it. "." covers every path. */
bool return_pattern_covers(const char *pattern, const char *path);
/* Like return_pattern_covers(), but returns false if only a wildcard matches. */
bool return_pattern_names(const char *pattern, const char *path);
/* Returns whether one of an array of patterns, from position first on, covers a path. The array may be untrusted. */
bool return_patterns_cover(const json_t *patterns, size_t first, const char *path);
/* Replaces each replacement string, such as {}, by a wildcard. */
void return_pattern_generalize(char *pattern);
