/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_scan.c: examines JSON text without decoding its values.
 */
#include "core/util/json_scan.h"

#include <stdlib.h>
#include <string.h>

#define ESCAPE_LEN 6 /* a backslash, "u" and four hexadecimal digits */

/* Returns the quote that ends the string which begins with the quote at open, or NULL. */
static const char *
find_closing_quote(const char *open, const char *end)
{
	for (const char *quote = open; (quote = memchr(quote + 1, '"', (size_t)(end - quote - 1)));) {
		const char *escapes = quote;

		while (escapes[-1] == '\\')
			escapes--;
		if ((quote - escapes) % 2 == 0)
			return quote;
	}
	return NULL;
}

static bool
string_equals(const char *at, const char *end, const char *name)
{
	for (; at < end && *name; name++) {
		const bool escaped = end - at >= ESCAPE_LEN && at[0] == '\\' && at[1] == 'u';
		const long code = escaped ? strtol((char[]){ at[2], at[3], at[4], at[5], '\0' }, NULL, 16) : *at;

		if (code != *name)
			return false;
		at += escaped ? ESCAPE_LEN : 1;
	}
	return at == end && !*name;
}

bool
json_scan_too_deep(const char *text, size_t len, int max)
{
	int depth = 0;

	for (size_t at = 0; at < len && depth <= max; at++) {
		if (text[at] == '"') {
			const char *close = find_closing_quote(text + at, text + len);

			at = close ? (size_t)(close - text) : len;
		} else if (text[at] == '{' || text[at] == '[') {
			depth++;
		} else if (text[at] == '}' || text[at] == ']') {
			depth--;
		} else if (depth == 0 && strchr(" \t\r\n", text[at])) {
			continue;
		}
		if (depth <= 0)
			return false;
	}
	return depth > max;
}

bool
json_scan_has(const char *text, size_t len, const char *name)
{
	const char *end = text + len, *open = NULL, *close = NULL;
	int depth = 0;

	for (const char *at = text; at < end; at++) {
		if (*at == '"') {
			open = at;
			at = close = find_closing_quote(open, end);
			if (!close)
				return false;
		} else if (*at == '{' || *at == '[') {
			depth++;
		} else if (*at == '}' || *at == ']') {
			depth--;
		} else if (*at == ':' && depth == 1 && open && string_equals(open + 1, close, name)) {
			return true;
		}
	}
	return false;
}

/* Returns the comma or brace that ends the member of an object which begins at "at", or NULL. */
static const char *
find_member_end(const char *at, const char *end)
{
	for (int depth = 0; at < end; at++) {
		if (*at == '"') {
			at = find_closing_quote(at, end);
			if (!at)
				return NULL;
		} else if (depth == 0 && (*at == ',' || *at == '}')) {
			return at;
		} else if (*at == '{' || *at == '[') {
			depth++;
		} else if (*at == '}' || *at == ']') {
			depth--;
		}
	}
	return NULL;
}

static bool
is_selected(const char *member, const char *end, const char *const *names)
{
	const char *open = memchr(member, '"', (size_t)(end - member));
	const char *close = open ? find_closing_quote(open, end) : NULL;

	for (; close && *names; names++)
		if (string_equals(open + 1, close, *names))
			return true;
	return false;
}

size_t
json_scan_select(const char *text, size_t len, const char *const *names, char *out)
{
	const char *separator = memchr(text, '{', len);
	size_t copied = 0;

	out[0] = '\0';
	if (!separator)
		return 0;
	out[copied++] = '{';
	while (*separator != '}') {
		const char *member = separator + 1;

		separator = find_member_end(member, text + len);
		if (!separator) {
			out[0] = '\0';
			return 0;
		}
		if (!is_selected(member, separator, names))
			continue;
		if (copied > 1)
			out[copied++] = ',';
		memcpy(out + copied, member, (size_t)(separator - member));
		copied += (size_t)(separator - member);
	}
	out[copied++] = '}';
	out[copied] = '\0';
	return copied;
}

/* The memory that Jansson needs for a value, and in addition for an array or an object. */
#define VALUE_BYTES 96
#define CONTAINER_BYTES 192

size_t
json_scan_memory(const char *text, size_t len)
{
	size_t bytes = len;
	bool quoted = false;

	for (size_t i = 0; i < len; i++) {
		if (text[i] == '\\')
			i++;
		else if (text[i] == '"')
			quoted = !quoted;
		else if (!quoted && (text[i] == ',' || text[i] == ':'))
			bytes += VALUE_BYTES;
		else if (!quoted && (text[i] == '[' || text[i] == '{'))
			bytes += CONTAINER_BYTES;
	}
	return bytes;
}
