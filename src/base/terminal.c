/* SPDX-License-Identifier: Apache-2.0 */
/*
 * terminal.c: escapes untrusted text for terminals and measures its width.
 */
#include "config.h"

#include "base/terminal.h"

#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>
#include <wchar.h>

#include "core/util/alloc.h"
#include "core/util/utf8.h"

/* A message longer than MESSAGE_MAX bytes is reduced to its first MESSAGE_BEGIN and last MESSAGE_END bytes. */
#define MESSAGE_MAX 600
#define MESSAGE_BEGIN 320
#define MESSAGE_END 240

/* Ranges of characters that are invisible or change how other text is displayed, in ascending order. */
static const struct range {
	unsigned from, to;
} invisible[] = {
	{ 0x0000, 0x001f }, { 0x007f, 0x009f }, /* C0, DEL, C1 */
	{ 0x00ad, 0x00ad }, { 0x034f, 0x034f }, { 0x061c, 0x061c }, { 0x115f, 0x1160 }, { 0x17b4, 0x17b5 },
	{ 0x180b, 0x180f }, { 0x200b, 0x200f }, /* zero-width, directional marks */
	{ 0x2028, 0x202e },                     /* line separators, bidirectional embedding and override */
	{ 0x2060, 0x206f }, { 0x3164, 0x3164 }, { 0xd800, 0xdfff }, { 0xe000, 0xf8ff }, { 0xfe00, 0xfe0f },
	{ 0xfeff, 0xfeff }, { 0xffa0, 0xffa0 }, { 0xfff0, 0xfffb }, { 0xfffe, 0xffff }, { 0x1d173, 0x1d17a },
	{ 0xe0000, 0x10ffff }, /* tags, variation selectors, private planes */
};

bool
terminal_printable(unsigned character)
{
	for (size_t i = 0; i < sizeof invisible / sizeof invisible[0] && invisible[i].from <= character; i++)
		if (character <= invisible[i].to)
			return false;
	return true;
}

int
terminal_decode(const char *text, size_t len, unsigned *character, bool *cut)
{
	const size_t size = utf8_read(text, len, character);

	*cut = size == 0 && utf8_is_incomplete(text, len);
	return (int)size;
}

/*
 * Writes the first character of text to shown, escaped if necessary, and its display width to *width. Returns the
 * number of bytes consumed.
 */
static size_t
escape_character(const char *text, size_t len, char shown[17], int *width)
{
	static const char digits[] = "0123456789abcdef";
	unsigned c;
	bool cut;
	int size = terminal_decode(text, len, &c, &cut);

	if (size > 0 && terminal_printable(c)) {
		/* A character without a width in this locale is probably unassigned, so escape it. */
		int columns = c < 0x80 ? 1 : wcwidth((wchar_t)c);

		if (columns >= 0) {
			memcpy(shown, text, (size_t)size);
			shown[size] = '\0';
			*width = columns;
			return (size_t)size;
		}
	}
	if (size == 0)
		size = 1;
	for (int i = 0; i < size; i++) {
		shown[4 * i] = '\\';
		shown[4 * i + 1] = 'x';
		shown[4 * i + 2] = digits[(unsigned char)text[i] >> 4];
		shown[4 * i + 3] = digits[(unsigned char)text[i] & 15];
	}
	shown[4 * size] = '\0';
	*width = 4 * size;
	return (size_t)size;
}

size_t
terminal_safe(const char *text, size_t len, char *buffer, size_t size)
{
	size_t used = 0;
	char shown[17];
	int width;

	for (size_t at = 0; at < len;) {
		at += escape_character(text + at, len - at, shown, &width);
		size_t n = strlen(shown);
		if (used + n >= size)
			break;
		memcpy(buffer + used, shown, n);
		used += n;
	}
	buffer[used] = '\0';
	return used;
}

char *
terminal_message(const char *format, va_list list)
{
	char *text = xvasprintf(format, list);
	size_t len = strlen(text);

	if (len > MESSAGE_MAX) {
		memcpy(text + MESSAGE_BEGIN, "...", 3);
		memmove(text + MESSAGE_BEGIN + 3, text + len - MESSAGE_END, MESSAGE_END + 1);
		len = MESSAGE_BEGIN + 3 + MESSAGE_END;
	}
	size_t size = 4 * len + 1; /* each byte may become \xNN */
	char *safe = xreallocarray(NULL, size, 1);
	terminal_safe(text, len, safe, size);
	free(text);
	return safe;
}

void
terminal_write(FILE *out, const char *text, size_t len, bool lines)
{
	char shown[17];
	int width;

	for (size_t at = 0; at < len;) {
		if (lines && (text[at] == '\n' || text[at] == '\t')) {
			putc(text[at++], out);
			continue;
		}
		at += escape_character(text + at, len - at, shown, &width);
		fputs(shown, out);
	}
}

void
terminal_print(const char *text)
{
	terminal_write(stdout, text, strlen(text), false);
}

/* Returns the length of the printable ASCII prefix of text. This is a fast path for typical table cells. */
static size_t
plain_length(const char *text)
{
	size_t len = 0;

	while (text[len] >= ' ' && text[len] <= '~')
		len++;
	return len;
}

int
terminal_width(const char *text)
{
	const size_t len = strlen(text), plain = plain_length(text);
	int sum = (int)plain;
	char shown[17];
	int width;

	for (size_t at = plain; at < len;) {
		at += escape_character(text + at, len - at, shown, &width);
		sum += width;
	}
	return sum;
}

char *
terminal_cut(const char *text, int width)
{
	static const char ellipsis[] = "\xe2\x80\xa6";
	char shown[17];
	int columns, used_columns = 0;

	if (!text)
		return xstrdup("-");
	size_t len = strlen(text), used = 0;
	bool cut = width > 0 && terminal_width(text) > width;
	if (!cut && plain_length(text) == len)
		return xstrdup(text);
	char *result = xcalloc(1, len * 4 + sizeof ellipsis);
	for (size_t at = 0; at < len;) {
		at += escape_character(text + at, len - at, shown, &columns);
		if (cut && used_columns + columns > width - 1)
			break;
		size_t n = strlen(shown);
		memcpy(result + used, shown, n);
		used += n;
		used_columns += columns;
	}
	if (cut) {
		memcpy(result + used, ellipsis, sizeof ellipsis - 1);
		used += sizeof ellipsis - 1;
	}
	result[used] = '\0';
	return result;
}

/*
 * Returns the length of the color (ESC [ ... m) or erase-line (ESC [ ... K) sequence at the start of text, or 0 if
 * there is none. *cut is set if text could be the beginning of such a sequence.
 */
static size_t
safe_escape_length(const char *text, size_t len, bool *cut)
{
	size_t at = 2;

	*cut = false;
	if (text[0] != '\x1b' || (len > 1 && text[1] != '['))
		return 0;
	while (at < len && at < TERMINAL_ESCAPE_MAX && strchr("0123456789;:", text[at]) && text[at])
		at++;
	if (at >= len)
		*cut = at < TERMINAL_ESCAPE_MAX;
	return at < len && (text[at] == 'm' || text[at] == 'K') ? at + 1 : 0;
}

/*
 * Writes the first character or escape sequence of text. Returns its length, or 0 if it is incomplete and more data may
 * follow.
 */
static size_t
write_next(struct terminal_stream *stream, const char *text, size_t len, bool last)
{
	unsigned c;
	bool cut;
	size_t size = safe_escape_length(text, len, &cut);

	if (size > 0) {
		fwrite(text, 1, size, stream->out);
		if (text[size - 1] == 'm')
			stream->coloured = strspn(text + 2, "0;:") + 3 < size;
		return size;
	}
	if (!cut)
		size = (size_t)terminal_decode(text, len, &c, &cut);
	if (cut && !last)
		return 0;
	if (size == 0)
		size = 1;
	if (*text == '\r')
		putc('\r', stream->out);
	else
		terminal_write(stream->out, text, size, true);
	return size;
}

static void
write_held(struct terminal_stream *stream, bool last)
{
	size_t size;

	while (stream->held_len > 0 && (size = write_next(stream, stream->held, stream->held_len, last)) > 0) {
		stream->held_len -= size;
		memmove(stream->held, stream->held + size, stream->held_len);
	}
}

void
terminal_stream_write(struct terminal_stream *stream, const char *data, size_t len)
{
	size_t size;

	if (stream->raw) {
		if (data && len)
			fwrite(data, 1, len, stream->out);
		return;
	}
	if (!data) {
		write_held(stream, true);
		if (stream->coloured)
			fputs("\x1b[m", stream->out);
		stream->coloured = false;
		return;
	}
	/* Complete the held sequence one byte at a time, because a byte that invalidates it may start a new one. */
	for (; stream->held_len > 0 && len > 0; len--) {
		stream->held[stream->held_len++] = *data++;
		write_held(stream, false);
	}
	for (; len > 0 && (size = write_next(stream, data, len, false)) > 0; len -= size)
		data += size;
	memcpy(stream->held + stream->held_len, data, len);
	stream->held_len += len;
}

/* During wrap_begin(), stdout is a memory stream. */
static int
descriptor_of(FILE *out)
{
	return out == stdout ? STDOUT_FILENO : fileno(out);
}

bool
terminal_color(FILE *out, enum color_when when)
{
	const char *term = getenv("TERM"), *no_color = getenv("NO_COLOR");

	if (when != COLOR_AUTO)
		return when == COLOR_ALWAYS;
	return isatty(descriptor_of(out)) && term && *term && strcmp(term, "dumb") != 0 && (!no_color || !*no_color);
}

int
terminal_columns(FILE *out)
{
	const char *text = getenv("COLUMNS");
	struct winsize size;

	if (!isatty(descriptor_of(out)))
		return 0;
	if (text) {
		char *end;
		long columns = strtol(text, &end, 10);

		if (*text && *end == '\0' && columns > 0 && columns < 10000)
			return (int)columns;
	}
	if (ioctl(descriptor_of(out), TIOCGWINSZ, &size) == 0 && size.ws_col > 0)
		return size.ws_col;
	return 80;
}
