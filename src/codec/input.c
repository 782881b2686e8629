/* SPDX-License-Identifier: Apache-2.0 */
/*
 * input.c: the names and lists of pieces.
 */
#include "config.h"

#include "codec/input.h"

#include <string.h>

#define DIGITS (SHA256_HEX_SIZE - 1)
#define LINE_MIN (DIGITS + 3)

const char *
input_kind_name(unsigned kind)
{
	static const char *const names[] = { "archive", "stdin", "file" };

	return kind <= INPUT_FILE ? names[kind] : NULL;
}

bool
sha256_ok(const char *text)
{
	return strspn(text, "0123456789abcdef") == DIGITS && !text[DIGITS];
}

/* Returns the start of the next line, or NULL if this one is invalid. */
static const char *
parse_line(const char *at, const char *end, struct piece *piece)
{
	if (end - at < LINE_MIN || at[DIGITS] != ' ')
		return NULL;
	*piece = (struct piece){ 0 };
	memcpy(piece->sha256, at, DIGITS);
	for (at += DIGITS + 1; at < end && *at >= '0' && *at <= '9' && piece->size <= PIECE_MAX; at++)
		piece->size = piece->size * 10 + (size_t)(*at - '0');
	if (at == end || *at != '\n' || piece->size == 0 || piece->size > PIECE_MAX || !sha256_ok(piece->sha256))
		return NULL;
	return at + 1;
}

int
piece_list_parse(struct arena *arena, const char *text, size_t len, int64_t total_size, struct piece **pieces)
{
	const char *end = text + len;
	int count = 0;

	*pieces = arena_alloc(arena, (len / LINE_MIN + 1) * sizeof **pieces);
	for (; text < end; count++) {
		text = parse_line(text, end, &(*pieces)[count]);
		if (!text)
			return -1;
		total_size -= (int64_t)(*pieces)[count].size;
	}
	return total_size == 0 ? count : -1;
}
