/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fetch.c: requests output from a worker or the store, and decodes its frames.
 */
#include "config.h"

#include "lib/methods/output/fetch.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "lib/handle/handle.h"
#include "lib/handle/silence.h"

#define PATH_SIZE 320
#define STORE_SILENCE_MS 20000 /* a store may have to wait for its backend */
#define AVOID_STORE_MS 60000   /* a store that is down must not delay the output of each member of a job */
#define UPLOAD_DELAY_MS 5000   /* the time after the end of an attempt within which its upload usually arrives */
#define POLL_MS 200
#define REPEAT_MS 1000 /* without a route, requests to a silent source fail at once */
#define SOURCE_SIZE (sizeof "worker " + WORKER_NAME_MAX)
#define NEW_KEY_MS 2000     /* the time within which a restarted HTTP process usually announces its key */
#define BUSY_MS 5000        /* outlasts the bursts of small downloads with which other clients occupy a worker */
#define STILL_BUSY_MS 60000 /* a worker that stays busy must not delay each member of a job by BUSY_MS */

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

/* ---- silent sources ---- */

static const char *
name_worker(const struct fetch *fetch, char source[SOURCE_SIZE])
{
	snprintf(source, SOURCE_SIZE, "worker %s", fetch->worker);
	return source;
}

void
fetch_note_reached(struct zkq_call *call, const struct fetch *fetch)
{
	char source[SOURCE_SIZE];

	silence_end(call->handle, name_worker(fetch, source));
}

bool
fetch_worker_is_awaited(const struct zkq_call *call, const struct fetch *fetch)
{
	char source[SOURCE_SIZE];

	return silence_is_awaited(call->handle, name_worker(fetch, source));
}

bool
fetch_await_source(struct zkq_call *call, const struct fetch *fetch, int *error)
{
	char source[SOURCE_SIZE];

	if (*error != ZKQ_OK)
		return false;
	if (!(fetch_store_has_failed(fetch) && silence_extends(call, STORE_SOURCE)) &&
	    !silence_extends(call, name_worker(fetch, source)))
		return false;
	*error = call_sleep(call, REPEAT_MS);
	return *error == ZKQ_OK;
}

/* ---- the request ---- */

int
fetch_read_endpoint(struct zkq_call *call, struct node node, struct http_endpoint *endpoint)
{
	const struct arena_mark mark = arena_mark(&call->arena);
	const struct zk_reply *znode = call_get(call, node, REC_BYTES);
	const int error = call_await(call);
	json_auto_t *record = parse_json_bytes(znode->record.bytes.data, znode->record.bytes.len, 0, NULL);

	http_read_endpoint(record, "log", endpoint);
	arena_release(&call->arena, mark);
	return error;
}

static int
read_address(struct zkq_call *call, struct fetch *fetch)
{
	struct task_id id;

	id_parse(fetch->options->id, &id);
	const bool is_worker = fetch->options->store->right == STORE_OUTPUT;
	const struct node node =
	    is_worker ? node_filekey(id.queue, fetch->worker) : node_logkey(id.queue, fetch->worker);

	return fetch_read_endpoint(call, node, &fetch->endpoint);
}

/* Writes the path that requests the incomplete streams, and prepares for the response. */
static void
prepare_request(struct fetch *fetch, char path[PATH_SIZE])
{
	const struct fetch_options *options = fetch->options;
	const int first = fetch->streams[0].complete ? 1 : 0;
	char start[48];
	char second[80] = "";

	assert(!http_open_now(&fetch->http));
	if (options->lines && !fetch->streams[first].positioned)
		snprintf(start, sizeof start, "lines=%d", options->lines);
	else
		snprintf(start, sizeof start, "from=%" PRIu64, fetch->streams[first].offset);
	if (first == 0 && !fetch->streams[1].complete)
		snprintf(second, sizeof second, "&stderr=%" PRIu64, fetch->streams[1].offset);
	if (options->piece)
		snprintf(second, sizeof second, "&piece=%.64s", options->piece);
	snprintf(path, PATH_SIZE, "/log/%s/%d/%s?%s%s%s%s", options->id, fetch->attempt,
	    fetch->items->file ? fetch->items->file : output_stream_names[first], start, second,
	    options->follow ? "&follow=1" : "", options->timestamps ? "&ts=1" : "");
	fetch->stream = first;
	fetch->streams[0].prefix_received = fetch->streams[1].prefix_received = 0;
	fetch->header_len = 0;
	fetch->frame_left = 0;
}

int
fetch_open(struct zkq_call *call, struct fetch *fetch)
{
	const int error = fetch->endpoint.address[0] ? ZKQ_OK : read_address(call, fetch);
	char path[PATH_SIZE];

	if (error != ZKQ_OK || !fetch->endpoint.address[0])
		return error;
	prepare_request(fetch, path);
	http_start(&fetch->http, call->handle, &fetch->endpoint,
	    &(struct http_message){ .method = "GET", .path = path });
	return ZKQ_OK;
}

void
fetch_close(struct fetch *fetch)
{
	const bool knows_token = fetch->http.status == 404 || fetch->http.status == 503;

	/* The worker may have restarted with another port, key or token. */
	if (fetch->http.state == HTTP_BROKEN || (fetch->http.state == HTTP_REFUSED && !knows_token))
		fetch->endpoint.address[0] = '\0';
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
	size_t repeated = 0;
	size_t at = 0;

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

bool
fetch_receive(struct fetch *fetch)
{
	const uint64_t before = fetch->http.transferred;

	http_work(&fetch->http, on_body, fetch);
	fetch->reached |= fetch->http.state == HTTP_BODY || fetch->http.state == HTTP_END;
	for (int i = 0; i < 2; i++)
		fetch->streams[i].complete |= fetch->http.state == HTTP_END && response_has_stream(fetch, i);
	return fetch->http.transferred != before || !http_open_now(&fetch->http);
}

/* ---- choosing the source ---- */

uint64_t
fetch_position(const struct fetch *fetch)
{
	return fetch->streams[0].offset + fetch->streams[1].offset;
}

/*
 * Lets the sizes in the result decide whether the streams are complete. A response may have ended early: the log server
 * can find the files of an attempt before it learns that the attempt is running, and a file may have been changed.
 */
static bool
check_sizes(struct fetch *fetch, const struct fetch_facts *facts)
{
	if (!facts->sizes)
		return fetch_is_complete(fetch);
	for (int i = 0; i < 2; i++)
		fetch->streams[i].complete = !fetch->options->wanted[i] || fetch->streams[i].offset == facts->sizes[i];
	return fetch_is_complete(fetch);
}

static int
receive_all(struct zkq_call *call, struct fetch *fetch, const char *source, int64_t silence_ms)
{
	const uint64_t start = fetch_position(fetch);
	int64_t until_ms = link_now_ms() + silence_ms;
	int error = ZKQ_OK;

	fetch_receive(fetch);
	while (error == ZKQ_OK && http_open_now(&fetch->http)) {
		struct pollfd ready = { .fd = fetch->http.fd, .events = http_events(&fetch->http) };

		error = call_poll(call, &ready, 1, until_ms);
		if (ready.revents && fetch_receive(fetch))
			until_ms = link_now_ms() + silence_ms;
		else if (link_now_ms() >= until_ms)
			http_fail(&fetch->http, ETIMEDOUT);
		if (error == ZKQ_OK && fetch->items->lines && output_lines_complete(fetch->items->lines))
			error = ENOUGH_LINES;
	}
	/* A piece is requested from its beginning again, so a part of it is no lasting progress. */
	if (fetch_position(fetch) > start && !fetch->options->piece)
		silence_end(call->handle, source);
	http_note_source(&fetch->http, source);
	fetch_close(fetch);
	return error;
}

/* Returns for how long a request with this response is repeated. */
static int64_t
find_patience_ms(const struct http *http, bool was_busy)
{
	/* A worker's port stays open while its HTTP process restarts, and the new process has another key. */
	if (http->wrong_key)
		return NEW_KEY_MS;
	return http->status == 503 && !was_busy ? BUSY_MS : 0;
}

/* Records the last response to a request. Patience with a busy worker returns as soon as it stops refusing. */
static void
note_worker(struct zkq *handle, const char *key, const struct http *http)
{
	if (!handle->busy_workers)
		handle->busy_workers = json_object();
	if (http->status == 503)
		put_int(handle->busy_workers, key, link_now_ms() + STILL_BUSY_MS);
	else
		json_object_del(handle->busy_workers, key);
}

static int
request_from_worker(struct zkq_call *call, struct fetch *fetch)
{
	const int64_t began_ms = link_now_ms();
	char key[QUEUE_NAME_MAX + WORKER_NAME_MAX + sizeof " "];
	char source[SOURCE_SIZE];
	int error;

	/* Reading the address waits for the connection. */
	if (!fetch->endpoint.address[0] && !call->handle->connected)
		silence_report(call->handle, "ZooKeeper");

	/* A worker limits each queue separately, and the users of zkq-web share a handle. */
	snprintf(key, sizeof key, "%s %s", fetch->options->store->queue, fetch->worker);
	const bool was_busy = began_ms < get_int(call->handle->busy_workers, key, 0);

	do {
		error = fetch_open(call, fetch);
		if (error == ZKQ_OK && fetch->endpoint.address[0])
			error = receive_all(call, fetch, name_worker(fetch, source), FINAL_SILENCE_MS);
		if (error != ZKQ_OK || link_now_ms() >= began_ms + find_patience_ms(&fetch->http, was_busy))
			break;
		error = call_sleep(call, POLL_MS);
	} while (error == ZKQ_OK);

	if (error == ZKQ_OK || error == ENOUGH_LINES)
		note_worker(call->handle, key, &fetch->http);
	return error;
}

/* A broken download of a file is continued for as long as that makes progress. */
static int
read_from_worker(struct zkq_call *call, struct fetch *fetch, const struct fetch_facts *facts)
{
	const uint64_t start = fetch_position(fetch);
	uint64_t before;
	int error;

	do {
		before = fetch_position(fetch);
		error = request_from_worker(call, fetch);
	} while (!check_sizes(fetch, facts) && error == ZKQ_OK && fetch->items->file && fetch->http.state != HTTP_END &&
	    fetch_position(fetch) > before);
	/* The store has more than it could deliver, so the worker's copy is truncated. */
	if (!facts->sizes && fetch->store_error == ZKQ_EDAMAGED && fetch_position(fetch) == start)
		fetch_expect_more(fetch);
	return error;
}

/* Makes one request, and sets fetch->store_error. */
static int
request_from_store(struct zkq_call *call, struct fetch *fetch, const struct fetch_facts *facts)
{
	struct store_client *store = fetch->options->store;
	char path[PATH_SIZE];

	prepare_request(fetch, path);
	snprintf(path + strlen(path), sizeof path - strlen(path), "&started=%" PRId64, facts->started_wall_ms);
	fetch->store_error = store_open(store, path, &fetch->http);
	if (fetch->store_error != ZKQ_OK)
		return call_check(call);
	fetch->truncated = fetch->http.incomplete;
	const int error = receive_all(call, fetch, STORE_SOURCE, STORE_SILENCE_MS);
	if (check_sizes(fetch, facts))
		return error;
	const bool ended = fetch->http.state == HTTP_END;
	fetch->store_error = ended ? ZKQ_EDAMAGED : ZKQ_ESTOREDOWN;
	strcpy(store->why,
	    ended ? "the copy in the file store is incomplete" : "the download from the file store broke off");
	return error;
}

void
fetch_note_store(struct zkq_call *call, struct fetch *fetch, int error)
{
	fetch->store_error = error;
	call->handle->avoid_store_ms = error == ZKQ_ESTOREDOWN ? link_now_ms() + AVOID_STORE_MS : 0;
}

static int
read_from_store(struct zkq_call *call, struct fetch *fetch, const struct fetch_facts *facts, bool patient)
{
	struct store_client *store = fetch->options->store;
	const int64_t patience_ms = store->patience_ms;
	const struct http of_worker = fetch->http;
	uint64_t before;
	int error;

	store->patience_ms = patient ? patience_ms : 0;
	do {
		before = fetch_position(fetch);
		error = request_from_store(call, fetch, facts);
	} while (error == ZKQ_OK && fetch->store_error == ZKQ_ESTOREDOWN && fetch_position(fetch) > before);
	fetch_note_store(call, fetch, fetch->store_error);
	store->patience_ms = patience_ms;
	fetch->http = of_worker;
	return error;
}

int
fetch_rest(struct zkq_call *call, struct fetch *fetch, const struct fetch_facts *facts)
{
	/* The store comes first, because the address of a dead worker costs a timeout. */
	const bool store_first = link_now_ms() >= call->handle->avoid_store_ms;
	const int64_t age_ms = link_wall_ms() - facts->ended_wall_ms;
	const int64_t upload_ms = link_now_ms() + UPLOAD_DELAY_MS - MAX(age_ms, 0);
	int error = ZKQ_OK;

	if (!check_sizes(fetch, facts) && facts->stored && store_first)
		error = read_from_store(call, fetch, facts, false);
	if (error == ZKQ_OK && !fetch_is_complete(fetch) && fetch->worker[0])
		error = read_from_worker(call, fetch, facts);
	/* Meanwhile, the store may have restarted, or the worker may have finished its upload. */
	while (error == ZKQ_OK && !fetch_is_complete(fetch) && facts->stored && fetch->store_error != ZKQ_ENOSTORE) {
		error = read_from_store(call, fetch, facts, store_first && fetch->worker[0]);
		if (error != ZKQ_OK || fetch->store_error != ZKQ_ENOENT || link_now_ms() >= upload_ms)
			break;
		error = call_wait(call, link_now_ms() + POLL_MS);
	}
	return error;
}

bool
fetch_store_has_failed(const struct fetch *fetch)
{
	return fetch->store_error != ZKQ_OK && fetch->store_error != ZKQ_ENOENT && fetch->store_error != ZKQ_ENOSTORE;
}

const char *
fetch_describe_causes(struct zkq_call *call, const struct fetch *fetch)
{
	const struct http *http = &fetch->http;
	const char *worker = "";

	if (http->state == HTTP_BROKEN && http->reason[0])
		worker = arena_printf(&call->arena, "; worker's address %s: %s", http->endpoint.address, http->reason);

	if (fetch->store_error == ZKQ_OK || fetch->store_error == ZKQ_ENOSTORE)
		return worker;
	return arena_printf(&call->arena, "%s; %s", worker,
	    fetch->store_error == ZKQ_ENOENT ? "the file store has no copy" : fetch->options->store->why);
}
