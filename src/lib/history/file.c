/* SPDX-License-Identifier: Apache-2.0 */
/*
 * file.c: formats and parses the names of history files, and compresses their contents; see file.h.
 */
#include "config.h"

#include "lib/history/file.h"

#define ZLIB_CONST
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <zlib.h>

#include "core/util/alloc.h"
#include "core/util/date.h"

#define LABELS_NAME "retried"
#define GZIP_WINDOW_BITS (MAX_WBITS + 16) /* the addition selects the format of gzip */
#define GZIP_MEMORY_LEVEL 8               /* the default of zlib */
#define INFLATE_BYTES (64 << 10)          /* the text that one step produces */

/* ---- names ---- */

const char *
history_write_name(const struct history_file *file, char name[HISTORY_NAME_SIZE])
{
	char date[sizeof "2026-03-01"] = LABELS_NAME;
	int64_t year;
	int month, day;

	if (file->day != HISTORY_LABELS) {
		date_split(file->day, &year, &month, &day);
		snprintf(date, sizeof date, "%04u-%02u-%02u", (unsigned)year % 10000, (unsigned)month % 100,
		    (unsigned)day % 100);
	}
	snprintf(name, HISTORY_NAME_SIZE, "%" PRIu32 "/%s.%" PRIu32 ".jsonl.gz", file->seg, date, file->number);
	return name;
}

bool
history_parse_name(const char *name, struct history_file *file)
{
	char date[sizeof "2026-03-01"], time[sizeof "2026-03-01T00:00:00Z"], expected[HISTORY_NAME_SIZE];
	unsigned long long seg, number;
	int64_t time_ms;

	if (sscanf(name, "%10llu/%10[^.].%10llu", &seg, date, &number) != 3)
		return false;
	*file = (struct history_file){ .seg = (uint32_t)seg, .day = HISTORY_LABELS, .number = (uint32_t)number };
	snprintf(time, sizeof time, "%sT00:00:00Z", date);
	if (date_parse_time(time, &time_ms))
		file->day = history_day_of(time_ms);
	return strcmp(name, history_write_name(file, expected)) == 0;
}

/* ---- contents ---- */

/* With valid arguments, zlib fails to initialize only if memory has run out. */
static void
check_zlib(z_stream *stream, int status)
{
	xcheck(status == Z_OK ? stream : NULL);
}

char *
history_compress(const char *text, size_t len, size_t *size)
{
	z_stream stream = { .next_in = (const Bytef *)text, .avail_in = (uInt)len };

	assert(len < 1 << 30);
	check_zlib(&stream,
	    deflateInit2(&stream, Z_DEFAULT_COMPRESSION, Z_DEFLATED, GZIP_WINDOW_BITS, GZIP_MEMORY_LEVEL,
		Z_DEFAULT_STRATEGY));
	stream.avail_out = (uInt)deflateBound(&stream, len);
	char *data = xmalloc(stream.avail_out);

	stream.next_out = (Bytef *)data;
	const int status = deflate(&stream, Z_FINISH);

	assert(status == Z_STREAM_END);
	(void)status;
	*size = stream.total_out;
	deflateEnd(&stream);
	return data;
}

struct history_decompressor {
	z_stream stream;
	enum {
		FILE_INCOMPLETE,
		FILE_COMPLETE, /* more data would be another member, as in files that were joined with cat */
		FILE_DAMAGED,
	} state;
	char *text; /* the beginning of a line */
	size_t len, room;
	history_line_fn *on_line;
	void *context;
};

struct history_decompressor *
history_decompressor_new(history_line_fn *on_line, void *context)
{
	struct history_decompressor *decompressor = xcalloc(1, sizeof *decompressor);

	decompressor->on_line = on_line;
	decompressor->context = context;
	check_zlib(&decompressor->stream, inflateInit2(&decompressor->stream, GZIP_WINDOW_BITS));
	return decompressor;
}

/* Takes over the bytes that inflate() has added to the text. Returns false if a line is invalid. */
static bool
pass_lines(struct history_decompressor *decompressor, size_t added)
{
	char *line = decompressor->text;
	char *end = line + decompressor->len + added;
	char *newline = memchr(end - added, '\n', added);
	struct history_key key;

	while (newline) {
		const size_t len = (size_t)(newline - line);

		if (len > HISTORY_LINE_MAX || !history_parse_key(line, len, &key))
			return false;
		*newline = '\0';
		decompressor->on_line(decompressor->context, &key, line, len);
		line = newline + 1;
		newline = memchr(line, '\n', (size_t)(end - line));
	}

	decompressor->len = (size_t)(end - line);
	if (line != decompressor->text)
		memmove(decompressor->text, line, decompressor->len);
	return decompressor->len <= HISTORY_LINE_MAX;
}

static void
inflate_step(struct history_decompressor *decompressor)
{
	z_stream *stream = &decompressor->stream;

	if (decompressor->state == FILE_COMPLETE)
		inflateReset(stream);
	if (decompressor->room < decompressor->len + INFLATE_BYTES) {
		decompressor->room = decompressor->len + 2 * INFLATE_BYTES;
		decompressor->text = xcheck(realloc(decompressor->text, decompressor->room));
	}
	stream->next_out = (Bytef *)decompressor->text + decompressor->len;
	stream->avail_out = INFLATE_BYTES;
	const int status = inflate(stream, Z_NO_FLUSH);
	const bool is_valid = status == Z_OK || status == Z_STREAM_END;

	if (!is_valid || !pass_lines(decompressor, INFLATE_BYTES - stream->avail_out))
		decompressor->state = FILE_DAMAGED;
	else
		decompressor->state = status == Z_STREAM_END ? FILE_COMPLETE : FILE_INCOMPLETE;
}

bool
history_decompress(struct history_decompressor *decompressor, const void *data, size_t size)
{
	assert(size <= UINT_MAX);
	decompressor->stream.next_in = data;
	decompressor->stream.avail_in = (uInt)size;
	/* Text that zlib holds back at the end of a piece follows with the next one, because the checksum is last. */
	while (decompressor->state != FILE_DAMAGED && decompressor->stream.avail_in > 0)
		inflate_step(decompressor);
	return decompressor->state != FILE_DAMAGED;
}

bool
history_decompressor_finish(struct history_decompressor *decompressor)
{
	const bool is_complete = decompressor->state == FILE_COMPLETE && decompressor->len == 0;

	inflateEnd(&decompressor->stream);
	free(decompressor->text);
	free(decompressor);
	return is_complete;
}
