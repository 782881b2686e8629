/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_write.c: appends JSON values to a growing text buffer.
 */
#include <inttypes.h>
#include <nettle/base64.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "codec/json.h"
#include "codec/json_fields.h"
#include "codec/path.h"
#include "codec/time.h"
#include "core/util/utf8.h"

/* Makes room for more bytes and a NUL. */
static void
reserve(struct text *text, size_t more)
{
	if (text->len + more < text->room)
		return;
	size_t room = text->room ? text->room : 256;
	while (room <= text->len + more)
		room *= 2;
	char *data = arena_alloc(text->arena, room);
	if (text->len)
		memcpy(data, text->data, text->len);
	text->data = data;
	text->room = room;
}

void
text_raw(struct text *text, const char *bytes, size_t len)
{
	reserve(text, len);
	memcpy(text->data + text->len, bytes, len);
	text->len += len;
	text->data[text->len] = '\0';
}

void
text_append(struct text *text, const char *string)
{
	text_raw(text, string, strlen(string));
}

static void __attribute__((format(printf, 2, 3))) text_format(struct text *text, const char *format, ...)
{
	char buffer[64];
	va_list list;

	va_start(list, format);
	int len = vsnprintf(buffer, sizeof buffer, format, list);
	va_end(list);
	text_raw(text, buffer, (size_t)len);
}

void
text_open(struct text *text, struct arena *arena, int version)
{
	*text = (struct text){ .arena = arena };
	text_format(text, "{\"v\":%d", version);
}

const char *
text_close(struct text *text, size_t *len)
{
	text_append(text, "}");
	*len = text->len;
	return text->data;
}

/* Returns the letter of the byte's two-character JSON escape, such as 'n' for a newline, or NUL if it has none. */
static char
escape_of(unsigned char byte)
{
	switch (byte) {
	case '"':
		return '"';
	case '\\':
		return '\\';
	case '\n':
		return 'n';
	case '\r':
		return 'r';
	case '\t':
		return 't';
	default:
		return '\0';
	}
}

void
text_quoted(struct text *text, const char *bytes, size_t len)
{
	const unsigned char *data = (const unsigned char *)bytes;
	size_t plain = 0; /* offset of the first byte not yet copied */

	text_append(text, "\"");
	for (size_t i = 0, step; i < len; i += step) {
		uint32_t code = 0;

		step = utf8_read(bytes + i, len - i, &code);
		if (step && code >= 0x20 && code != '"' && code != '\\' && code != 0x7f)
			continue;
		text_raw(text, bytes + plain, i - plain);
		if (step == 0) {
			step = 1;
			text_append(text, "\\ufffd");
		} else if (escape_of(data[i])) {
			text_format(text, "\\%c", escape_of(data[i]));
		} else {
			text_format(text, "\\u%04x", data[i]);
		}
		plain = i + step;
	}
	text_raw(text, bytes + plain, len - plain);
	text_append(text, "\"");
}

size_t
text_quoted_len(const char *bytes, size_t len)
{
	size_t total = 2;

	if (!utf8_ok(bytes, len))
		return 0;
	for (size_t i = 0; i < len; i++) {
		unsigned char byte = (unsigned char)bytes[i];

		if (byte == 0)
			return 0;
		if (escape_of(byte))
			total += 2;
		else
			total += byte < 0x20 || byte == 0x7f ? 6 : 1;
	}
	return total;
}

void
text_key(struct text *text, const char *key)
{
	char last = text->len ? text->data[text->len - 1] : '\0';

	if (last != '{' && last != '[' && last != '\0')
		text_append(text, ",");
	text_quoted(text, key, strlen(key));
	text_append(text, ":");
}

void
text_string(struct text *text, const char *key, const char *value)
{
	if (!value)
		return;
	text_key(text, key);
	text_quoted(text, value, strlen(value));
}

void
text_strings(struct text *text, const char *key, const char *const *strings, int count)
{
	text_key(text, key);
	text_append(text, "[");
	for (int i = 0; i < count; i++) {
		text_append(text, i ? "," : "");
		text_quoted(text, strings[i], strlen(strings[i]));
	}
	text_append(text, "]");
}

void
text_members(struct text *text, const char *object)
{
	if (!object)
		return;
	text_append(text, ",");
	text_raw(text, object + 1, strlen(object) - 2);
}

void
text_id(struct text *text, const char *key, const struct task_id *id)
{
	char buffer[ID_MAX + 1];

	id_write(id, buffer);
	text_string(text, key, buffer);
}

void
text_int(struct text *text, const char *key, int64_t value)
{
	text_key(text, key);
	text_format(text, "%" PRId64, value);
}

void
text_uint(struct text *text, const char *key, uint64_t value)
{
	text_key(text, key);
	text_format(text, "%" PRIu64, value);
}

void
text_bool(struct text *text, const char *key, bool value)
{
	text_key(text, key);
	text_append(text, value ? "true" : "false");
}

void
text_null(struct text *text, const char *key)
{
	text_key(text, key);
	text_append(text, "null");
}

/* Appends value / 1000 as a decimal number. decimals, 0 or 1, is the minimum number of decimal places. */
static void
add_thousandths(struct text *text, int64_t value, int decimals)
{
	uint64_t size = value < 0 ? 0 - (uint64_t)value : (uint64_t)value;
	unsigned fraction = (unsigned)(size % 1000);

	text_format(text, "%s%" PRIu64, value < 0 ? "-" : "", size / 1000);
	if (fraction == 0 && decimals == 0)
		return;
	if (fraction % 100 == 0)
		text_format(text, ".%u", fraction / 100);
	else if (fraction % 10 == 0)
		text_format(text, ".%02u", fraction / 10);
	else
		text_format(text, ".%03u", fraction);
}

void
text_seconds(struct text *text, const char *key, int64_t ms)
{
	text_key(text, key);
	add_thousandths(text, ms, 1);
}

void
text_thousandths(struct text *text, const char *key, int64_t value)
{
	text_key(text, key);
	add_thousandths(text, value, 0);
}

void
text_double(struct text *text, const char *key, double value)
{
	const double most = 9e15;                 /* larger values would overflow an int64_t in thousandths */
	double kept = value == value ? value : 0; /* NaN becomes 0 */

	if (kept > most)
		kept = most;
	else if (kept < -most)
		kept = -most;

	text_key(text, key);
	add_thousandths(text, (int64_t)(kept * 1000 + (kept < 0 ? -0.5 : 0.5)), 1);
}

void
text_time(struct text *text, const char *key, int64_t wall_ms)
{
	char buffer[25];

	if (wall_ms == 0)
		return;
	time_write(wall_ms, buffer);
	text_string(text, key, buffer);
}

void
text_base64(struct text *text, const char *bytes, size_t len)
{
	text_append(text, "\"");
	reserve(text, BASE64_ENCODE_RAW_LENGTH(len));
	base64_encode_raw(text->data + text->len, len, (const uint8_t *)bytes);
	text->len += BASE64_ENCODE_RAW_LENGTH(len);
	text_append(text, "\"");
}

void
text_json(struct text *text, const char *key, const char *json)
{
	if (!json)
		return;
	text_key(text, key);
	text_append(text, json);
}

void
encode_left_note(struct text *text, const struct left_note *note)
{
	if (!note->at_ms)
		return;
	text_key(text, "left_files");
	text_append(text, "{");
	text_id(text, "id", &note->id);
	text_time(text, "ended", note->at_ms);
	text_append(text, "}");
}
