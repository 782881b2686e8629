/* SPDX-License-Identifier: Apache-2.0 */
/*
 * download.c: the stager's method that provides the input of an attempt. staging.c calls it, and passes the socket of
 * the transfer. Its items report the progress. It returns the errors of feed.h.
 */
#include "config.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "codec/input.h"
#include "core/util/alloc.h"
#include "lib/handle/method.h"
#include "workerd/feed.h"
#include "workerd/receive.h"
#include "workerd/stager.h"

#define DOWNLOADS_MAX 4 /* at once; each holds a piece in memory */

/*
 * The last request has found the store down. So that waiting tasks do not keep other tasks from the slots, requests
 * then fail at once for as long as that one took, and later ones try each instance only once.
 */
static struct {
	char *why; /* NULL = the store is not known to be down */
	int64_t retry_at_ms;
} outage;

/* Downloads a piece into buffer. If that is NULL, only checks that the piece exists. */
static int
request_piece(struct feed *feed, const char *sha256, char *buffer, size_t *size)
{
	struct store_client *store = &feed->store;
	const int64_t began_ms = link_now_ms();

	if (outage.why && began_ms < outage.retry_at_ms)
		return call_fail(feed->call, ZKQ_ESTOREDOWN, "%s: %s", feed->object.name, outage.why);
	store->patience_ms = outage.why ? 0 : STORE_PATIENCE_MS;
	const int error =
	    buffer ? store_get_piece(store, sha256, buffer, PIECE_MAX, size) : store_has_piece(store, sha256);
	free(outage.why);
	outage.why = error == ZKQ_ESTOREDOWN ? xstrdup(store->why) : NULL;
	outage.retry_at_ms = link_now_ms() + (link_now_ms() - began_ms);
	if (error == ZKQ_ENOENT || error == ZKQ_EDAMAGED)
		return call_fail(feed->call, error, "%s is %s the store; submit the task again to upload it",
		    feed->object.name, error == ZKQ_ENOENT ? "missing from" : "damaged in");
	return error == ZKQ_OK ? ZKQ_OK : store_fail(store, ZKQ_ESTOREDOWN, feed->object.name);
}

static int
download_piece(struct feed *feed, const struct blob *blob, int fd)
{
	struct turn turn;
	char *buffer = NULL;
	size_t size = 0;
	int error = feed_await_turn(feed, &turn, "download", DOWNLOADS_MAX);

	if (error == ZKQ_OK) {
		buffer = xmalloc(PIECE_MAX);
		error = request_piece(feed, blob->sha256, buffer, &size);
	}
	errno = ENOSPC; /* the cause of a short write */
	if (error == ZKQ_OK && write(fd, buffer, size) != (ssize_t)size)
		error = call_fail(feed->call, ZKQ_ESYSTEM, "%s: cannot write to the cache: %s", feed->object.name,
		    strerror(errno));
	free(buffer);
	feed_end_turn(&turn);
	return error;
}

/* Sends the pieces that the file list_fd lists. */
static int
send_pieces(struct feed *feed, int list_fd, uint64_t size)
{
	struct blob blob = { .space = feed->store.space, .download = download_piece };
	struct arena arena = { 0 };
	struct piece *pieces;
	char *text = xmalloc(PIECE_MAX);
	const ssize_t len = pread(list_fd, text, PIECE_MAX, 0);
	const int count = piece_list_parse(&arena, text, (size_t)MAX(len, 0), (int64_t)size, &pieces);
	int error = ZKQ_OK;

	free(text);
	if (count < 0)
		error = call_fail(feed->call, ZKQ_EDAMAGED, "%s has an invalid list of pieces", feed->object.name);
	for (int i = 0; i < count && error == ZKQ_OK; i++) {
		blob.sha256 = pieces[i].sha256;
		error = feed_send(feed, &blob, pieces[i].size);
	}
	arena_free(&arena);
	return error;
}

static int
send_input(struct feed *feed, const json_t *input)
{
	const struct blob list = {
		.sha256 = get_string(input, "sha256"), .space = feed->store.space, .download = download_piece
	};
	const uint64_t size = (uint64_t)get_count(input, "size");
	int fd,
	    error =
		feed_begin(feed, (enum object_kind)get_count(input, "kind"), get_string_or(input, "name", ""), size);

	/* A cached piece needs a space, but no running store. A request waits until a new queue has its space. */
	if (error == ZKQ_OK && !feed->store.space[0])
		store_discover(&feed->store);
	if (error == ZKQ_OK && !feed->store.space[0])
		error = request_piece(feed, list.sha256, NULL, NULL);
	if (error == ZKQ_OK)
		error = feed_fetch(feed, &list, &fd);
	if (error != ZKQ_OK)
		return error;
	error = send_pieces(feed, fd, size);
	close(fd);
	return error;
}

static int
run_download(struct zkq_call *call, const json_t *request)
{
	const json_t *inputs = json_object_get(request, "inputs");
	struct feed feed;
	uint64_t bytes = 0;
	int error = feed_open(&feed, call, get_string(request, "queue"));

	EACH_ITEM (input, inputs)
		bytes += (uint64_t)get_count(input, "size");
	if (error == ZKQ_OK)
		error = feed_expect(&feed, bytes);
	for (size_t i = 0; i < json_array_size(inputs) && error == ZKQ_OK; i++)
		error = send_input(&feed, json_array_get(inputs, i));
	if (error == ZKQ_OK && get_string(request, "receive"))
		error = receive_feed(&feed, get_string(request, "receive"), get_count(request, "attempt"));
	feed_close(&feed);
	return error;
}

static const struct param params[] = {
	{ .name = "queue", .type = PARAM_STRING, .required = true },
	{ .name = "inputs", .type = PARAM_ARRAY },
	{ .name = "receive", .type = PARAM_STRING },
	{ .name = "attempt", .type = PARAM_INTEGER, .max = UINT32_MAX },
	{ 0 },
};

const struct method stager_download = {
	.name = "download",
	.params = params,
	.run = run_download,
	.reads = true,
	.items = true,
	.timeout_ms = TRANSFER_STALL_S * 1000,
};
