/* SPDX-License-Identifier: Apache-2.0 */
/*
 * words.c: small operations on strings.
 */
#include "config.h"

#include "base/words.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "core/util/alloc.h"

/* Characters that need no quotes in a shell. */
#define UNQUOTED "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-./=:,@%+"

bool
has_prefix(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

bool
has_word(const char *words, const char *word)
{
	const size_t len = strlen(word);

	for (const char *at = words; *at; at += strcspn(at, " "), at += *at == ' ')
		if (strcspn(at, " ") == len && strncmp(at, word, len) == 0)
			return true;
	return false;
}

const char *
plural(long long count)
{
	return count == 1 ? "" : "s";
}

void
append_format(char *buffer, size_t size, const char *separator, const char *format, ...)
{
	va_list list;

	assert(strlen(buffer) < size);
	if (*buffer)
		strncat(buffer, separator, size - strlen(buffer) - 1);
	va_start(list, format);
	vsnprintf(buffer + strlen(buffer), size - strlen(buffer), format, list);
	va_end(list);
}

bool
shell_is_plain(const char *word)
{
	return *word && !word[strspn(word, UNQUOTED)];
}

char *
shell_quote(const char *word)
{
	if (shell_is_plain(word))
		return xstrdup(word);
	char *quoted = xcalloc(4 * strlen(word) + sizeof "''", 1), *to = quoted;
	*to++ = '\'';
	for (; *word; word++) {
		if (*word == '\'')
			to = stpcpy(to, "'\\'");
		*to++ = *word;
	}
	*to = '\'';
	return quoted;
}
