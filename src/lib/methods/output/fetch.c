/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fetch.c: requests output from a worker's log server, and decodes its frames.
 */
#include "config.h"

#include "lib/methods/output/fetch.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

/* The token is sent in a header, so it must not contain anything else. */
#define TOKEN_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._~+/=-"

void
fetch_expect_more(struct fetch *fetch)
{
	for (int i = 0; i < 2; i++)
		fetch->streams[i].complete = !fetch->options->wanted[i];
}

bool
fetch_is_complete(const struct fetch *fetch)
{
	return fetch->streams[0].complete && fetch->streams[1].complete;
}

/* ---- the request ---- */

static int
read_address(struct zkq_call *call, struct fetch *fetch)
{
	const struct arena_mark mark = arena_mark(&call->arena);
	struct task_id id;

	id_parse(fetch->options->id, &id);
	const struct zk_reply *znode = call_get(call, node_logkey(id.queue, fetch->worker), REC_BYTES);
	const int error = call_await(call);
	json_auto_t *record = json_loadb(znode->record.bytes.data, znode->record.bytes.len, 0, NULL);
	const char *token = get_string(record, "token"), *address = get_string(record, "log");

	fetch->token[0] = '\0';
	if (token && strspn(token, TOKEN_CHARACTERS) == strlen(token))
		snprintf(fetch->token, sizeof fetch->token, "%s", token);
	if (address)
		snprintf(fetch->address, sizeof fetch->address, "%s", address);
	arena_release(&call->arena, mark);
	return error;
}

static void
send_request(struct fetch *fetch)
{
	const struct fetch_options *options = fetch->options;
	const int first = fetch->streams[0].complete ? 1 : 0;
	char path[256], start[48], second[48] = "";

	assert(fetch->address[0] && !http_open_now(&fetch->http));
	if (options->lines && !fetch->streams[first].positioned)
		snprintf(start, sizeof start, "lines=%d", options->lines);
	else
		snprintf(start, sizeof start, "from=%" PRIu64, fetch->streams[first].offset);
	if (first == 0 && !fetch->streams[1].complete)
		snprintf(second, sizeof second, "&stderr=%" PRIu64, fetch->streams[1].offset);
	snprintf(path, sizeof path, "/log/%s/%d/%s?%s%s%s%s", options->id, fetch->attempt,
	    fetch->items->file ? fetch->items->file : output_stream_names[first], start, second,
	    options->follow ? "&follow=1" : "", options->timestamps ? "&ts=1" : "");
	fetch->stream = first;
	fetch->streams[0].prefix_received = fetch->streams[1].prefix_received = 0;
	fetch->header_len = 0;
	fetch->frame_left = 0;
	http_open(&fetch->http, fetch->address, path, fetch->token[0] ? fetch->token : NULL);
}

int
fetch_open(struct zkq_call *call, struct fetch *fetch)
{
	const int error = fetch->address[0] ? ZKQ_OK : read_address(call, fetch);

	if (error == ZKQ_OK && fetch->address[0])
		send_request(fetch);
	return error;
}

void
fetch_close(struct fetch *fetch)
{
	/* The worker may have restarted with another port or token. */
	if (fetch->http.state == HTTP_BROKEN || (fetch->http.state == HTTP_REFUSED && fetch->http.status != 404))
		fetch->address[0] = '\0';
	http_close(&fetch->http);
}

/* ---- the response ---- */

/*
 * Advances the offset over output that has a timestamp of prefix bytes before each line. Returns how many bytes at the
 * start of data were already delivered, because the previous connection broke within or after a timestamp.
 */
static size_t
count_stamped(struct fetch_stream *stream, unsigned prefix, const char *data, size_t size)
{
	size_t repeated = 0, at = 0;

	while (at < size) {
		if (stream->prefix_received < prefix) {
			if (stream->prefix_received++ < stream->prefix_delivered)
				repeated++;
			else
				stream->prefix_delivered++;
			at++;
			continue;
		}
		const char *end = memchr(data + at, '\n', size - at);
		const size_t len = end ? (size_t)(end + 1 - data) - at : size - at;

		stream->offset += len;
		at += len;
		if (end)
			stream->prefix_received = stream->prefix_delivered = 0;
	}
	return repeated;
}

static void
deliver(struct fetch *fetch, const char *data, size_t size)
{
	struct fetch_stream *stream = &fetch->streams[fetch->stream];
	size_t repeated = 0;

	if (fetch->http.prefix)
		repeated = count_stamped(stream, fetch->http.prefix, data, size);
	else
		stream->offset += size;
	fetch->items->prefix = fetch->http.prefix;
	output_items_add(fetch->items, fetch->stream, data + repeated, size - repeated);
}

/* A frame has one byte for its stream (1 or 2), three bytes for its length, and then the data. */
static void
read_frames(struct fetch *fetch, const char *data, size_t size)
{
	const unsigned char *header = fetch->header;

	assert(fetch->header_len < FRAME_HEADER_SIZE);
	for (size_t used; size > 0; data += used, size -= used) {
		if (fetch->frame_left) {
			used = MIN(fetch->frame_left, size);
			fetch->frame_left -= used;
			deliver(fetch, data, used);
			continue;
		}
		used = 1;
		fetch->header[fetch->header_len++] = (unsigned char)*data;
		if (fetch->header_len == FRAME_HEADER_SIZE) {
			fetch->header_len = 0;
			fetch->stream = header[0] == 2 ? 1 : 0;
			fetch->frame_left = (size_t)header[1] << 16 | (size_t)header[2] << 8 | header[3];
		}
	}
}

static bool
response_has_stream(const struct fetch *fetch, int stream)
{
	return fetch->http.frames || stream == fetch->stream;
}

static void
on_body(void *context, const void *data, size_t size)
{
	struct fetch *fetch = context;
	const struct http *http = &fetch->http;

	for (int i = 0; i < 2; i++) {
		if (!response_has_stream(fetch, i) || fetch->streams[i].positioned)
			continue;
		if (http->from_known)
			fetch->streams[i].offset = http->from[http->frames ? i : 0];
		fetch->streams[i].positioned = true;
	}
	fetch->reached = fetch->delivered = true;
	if (http->frames)
		read_frames(fetch, data, size);
	else
		deliver(fetch, data, size);
}

void
fetch_receive(struct fetch *fetch)
{
	http_work(&fetch->http, on_body, fetch);
	fetch->reached |= fetch->http.state == HTTP_BODY || fetch->http.state == HTTP_END;
	for (int i = 0; i < 2; i++)
		fetch->streams[i].complete |= fetch->http.state == HTTP_END && response_has_stream(fetch, i);
}
