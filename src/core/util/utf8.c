/* SPDX-License-Identifier: Apache-2.0 */
/*
 * utf8.c: UTF-8 decoding and validation (RFC 3629).
 */
#include "core/util/utf8.h"

#include <assert.h>
#include <string.h>

/* Returns the length of the sequence that begins with this byte, or 0 if it is not a valid first byte. */
static size_t
sequence_length(unsigned char first)
{
	if (first < 0x80)
		return 1;
	if (first < 0xc2 || first > 0xf4)
		return 0;
	return 2 + (first >= 0xe0) + (first >= 0xf0);
}

size_t
utf8_read(const char *text, size_t left, uint32_t *code)
{
	static const uint32_t least[] = { 0, 0, 0x80, 0x800, 0x10000 };
	const unsigned char *bytes = (const unsigned char *)text;
	const size_t len = sequence_length(bytes[0]);

	if (len == 0 || len > left)
		return 0;
	*code = len == 1 ? bytes[0] : bytes[0] & (0x7fu >> len);
	for (size_t i = 1; i < len; i++) {
		if ((bytes[i] & 0xc0) != 0x80)
			return 0;
		*code = *code << 6 | (bytes[i] & 0x3f);
	}
	return *code < least[len] || *code > 0x10ffff || (*code >= 0xd800 && *code <= 0xdfff) ? 0 : len;
}

bool
utf8_is_incomplete(const char *text, size_t left)
{
	size_t len = 1;

	while (len < left && len < 4 && (text[len] & 0xc0) == 0x80)
		len++;
	return len == left && left < sequence_length((unsigned char)text[0]);
}

bool
utf8_ok(const char *bytes, size_t len)
{
	uint32_t code;

	for (size_t i = 0, step; i < len; i += step) {
		step = utf8_read(bytes + i, len - i, &code);
		if (step == 0)
			return false;
	}
	return true;
}

size_t
utf8_copy(const char *bytes, size_t len, char *out, size_t size)
{
	size_t used = 0;
	uint32_t code;

	assert(size > 0);
	for (size_t i = 0, step; i < len; i += step) {
		size_t found = utf8_read(bytes + i, len - i, &code);
		bool good = found && code;
		size_t room = good ? found : 3;

		if (used + room >= size)
			break;
		memcpy(out + used, good ? bytes + i : "\xef\xbf\xbd", room);
		used += room;
		step = found ? found : 1;
	}
	out[used] = '\0';
	return used;
}

bool
utf8_printable(const char *string)
{
	size_t len = strlen(string);
	uint32_t code;

	for (size_t i = 0, step; i < len; i += step) {
		step = utf8_read(string + i, len - i, &code);
		if (step == 0 || code < 0x20 || (code >= 0x7f && code < 0xa0))
			return false;
	}
	return true;
}
