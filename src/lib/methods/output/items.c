/* SPDX-License-Identifier: Apache-2.0 */
/*
 * items.c: splits output into items at character boundaries.
 */
#include "config.h"

#include "lib/methods/output/items.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <zlib.h>

#include "core/util/alloc.h"
#include "core/util/utf8.h"

/* Limits the items for one chunk, because an item costs far more than a line. */
#define RUNS_MAX 16

const char *const output_stream_names[2] = { "stdout", "stderr" };

static void
emit(struct output_items *items, int stream, const char *data, size_t size)
{
	if (size == 0)
		return;
	json_t *item = json_object();
	put_string(item, "stream", items->file ? items->file : output_stream_names[stream]);
	put_bytes(item, "data", data, size);
	if (items->tail)
		put_bool(item, "tail", true);
	call_emit(items->call, item);
}

/*
 * Emits each run of lines that are UTF-8, and each run of lines that are not, as one item. After RUNS_MAX runs, the
 * rest is one item.
 */
static void
emit_runs(struct output_items *items, int stream, const char *data, size_t size)
{
	const char *run = data;
	const char *const end = data + size;
	bool run_is_text = true;
	int runs = 0;

	for (const char *line = data, *next; line < end && runs < RUNS_MAX; line = next) {
		const char *newline = memchr(line, '\n', (size_t)(end - line));

		next = newline ? newline + 1 : end;
		if (utf8_ok(line, (size_t)(next - line)) == run_is_text)
			continue;
		emit(items, stream, run, (size_t)(line - run));
		run = line;
		runs++;
		run_is_text = !run_is_text;
	}
	emit(items, stream, run, (size_t)(end - run));
}

/* Returns how many bytes at the end are the start of a character. */
static size_t
incomplete_length(const char *data, size_t size)
{
	for (size_t len = 1; len < UTF8_SIZE_MAX && len <= size; len++)
		if (utf8_is_incomplete(data + size - len, len))
			return len;
	return 0;
}

void
stream_prefix_extend(struct stream_prefix *prefix, const char *data, size_t size)
{
	if (size)
		prefix->crc = (uint32_t)crc32_z(prefix->crc, (const Bytef *)data, size);
	prefix->bytes += size;
}

bool
output_items_have_resumed(const struct output_items *items)
{
	for (int i = 0; i < 2; i++)
		if (items->repeated[i].bytes != items->known[i].bytes || items->repeated[i].crc != items->known[i].crc)
			return false;
	return true;
}

int
output_items_fail_changed(const struct output_items *items)
{
	/* Unlike after an outage, repeating the same request would not help. */
	put_string(items->call->error, "code", "Changed");
	return call_fail(items->call, ZKQ_EUNREACHABLE,
	    "the connection was lost, and the output has changed since; request it again");
}

/* Returns how many bytes at the start of data must not be delivered. */
static size_t
skip_known(struct output_items *items, int stream, const char *data, size_t size)
{
	const struct stream_prefix *known = &items->known[stream];
	struct stream_prefix *repeated = &items->repeated[stream];
	const size_t len = (size_t)MIN(size, known->bytes - repeated->bytes);

	stream_prefix_extend(repeated, data, len);
	if (repeated->bytes < known->bytes || repeated->crc == known->crc)
		return len;
	items->call->failure = output_items_fail_changed(items);
	return size;
}

void
output_items_add(struct output_items *items, int stream, const char *data, size_t size)
{
	size_t skipped = items->skip < size ? (size_t)items->skip : size;

	assert(stream == 0 || stream == 1);
	items->received |= size > 0;
	/* The download will fail as damaged, but must not overflow its buffer first. */
	if (items->declared_size) {
		items->total_size += size;
		if (items->total_size > items->declared_size)
			return;
	}

	items->skip -= skipped;
	skipped += skip_known(items, stream, data + skipped, size - skipped);
	data += skipped;
	size -= skipped;
	if (items->sink) {
		items->sink(items->context, data, size);
		return;
	}
	if (items->lines) {
		output_lines_add(items->lines, stream, items->prefix, data, size);
		return;
	}
	if (items->raw) {
		emit(items, stream, data, size);
		return;
	}
	const size_t total = items->held_len[stream] + size;
	char *text = xmalloc(total);

	memcpy(text, items->held[stream], items->held_len[stream]);
	memcpy(text + items->held_len[stream], data, size);
	const size_t held = incomplete_length(text, total);

	items->held_len[stream] = held;
	memcpy(items->held[stream], text + total - held, held);
	emit_runs(items, stream, text, total - held);
	free(text);
}

void
output_items_flush(struct output_items *items)
{
	for (int i = 0; i < 2; i++) {
		emit(items, i, items->held[i], items->held_len[i]);
		items->held_len[i] = 0;
	}
}
