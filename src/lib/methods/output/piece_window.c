/* SPDX-License-Identifier: Apache-2.0 */
/*
 * piece_window.c: downloads each announced piece in a call of its own; see piece_window.h.
 */
#include "config.h"

#include "lib/methods/output/piece_window.h"

#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "lib/handle/method.h"

/* An entry does not tell the size of its piece. This is SHARED_MAX_BYTES of manifest_contents.c. */
#define EARLY_PIECE_MAX (2 << 20)

/* The context of a call. It has copies of what the call needs, because a cancelled call outlives the window. */
struct early_download {
	struct piece_window *window;
	struct early_read *read;
	struct store_client store;
	struct piece_source source;
	char sha256[MANIFEST_SHA256_SIZE];
};

static int
run_download(struct zkq_call *call, const json_t *request)
{
	struct early_download *download = call->context;
	struct returned_tree tree = { .store = &download->store,
		.id = download->source.id,
		.worker = download->source.worker,
		.attempt = download->source.attempt };
	char *data = xmalloc(EARLY_PIECE_MAX);
	size_t size;

	download->store.call = call;
	const bool is_found = returned_try_piece(&tree, download->sha256, data, EARLY_PIECE_MAX, &size);
	if (is_found)
		put_value(call->reply, "data", json_stringn_nocheck(data, size));
	free(data);
	return is_found ? ZKQ_OK : ZKQ_ENOENT;
}

static const struct method download_method = { .name = "piece", .run = run_download, .reads = true };

static void
on_reply(void *context, int error, json_t *reply)
{
	struct early_download *download = context;

	if (read_ahead_finish(download->read, error == ZKQ_OK ? reply : NULL)) {
		download->window->store = download->store;
		call_wake(download->window->call);
	}
	free(download);
}

static struct zkq_call *
start_download(void *context, const char *sha256, json_t *number, struct early_read *read)
{
	struct piece_window *window = context;
	struct piece_source source;

	if (call_check(window->call) != ZKQ_OK ||
	    !window->find_source(window->context, (int)json_integer_value(number), sha256, &source))
		return NULL;
	struct early_download *download = xmalloc(sizeof *download);

	*download = (struct early_download){ .window = window, .read = read, .store = window->store, .source = source };
	memcpy(download->sha256, sha256, sizeof download->sha256);
	return method_start(window->call->handle, &download_method, NULL, NULL, on_reply, download);
}

/* The downloads have their own timeouts, so that of the call is suspended, as during its own requests to the store. */
static bool
await_download(void *context)
{
	struct zkq_call *call = ((struct piece_window *)context)->call;
	const int64_t timeout_ms = call->timeout_ms;

	call_set_timeout(call, -1);
	const int error = call_wait(call, NEVER);
	call_set_timeout(call, timeout_ms);
	return error == ZKQ_OK;
}

void
piece_window_open(struct piece_window *window, const struct store_client *store, piece_source_fn *find_source,
    void *context)
{
	*window = (struct piece_window){
		.call = store->call, .store = *store, .find_source = find_source, .context = context
	};
	window->store.on_progress = NULL;
	window->reads = (struct read_ahead){ .start = start_download,
		.cancel = zkq_call_cancel,
		.wait = await_download,
		.context = window,
		.calls_max = READ_AHEAD_CALLS_MAX };
}

void
piece_window_close(struct piece_window *window)
{
	read_ahead_clear(&window->reads);
}

void
piece_window_add(struct piece_window *window, int number, const char *sha256)
{
	if (sha256_ok(sha256))
		read_ahead_add(&window->reads, sha256, json_integer(number));
}

void
piece_window_add_file(struct piece_window *window, int number, const struct manifest_entry *entry)
{
	if (entry->extent_count == 0)
		return;
	const struct extent *first = &entry->extents[0];
	const struct extent *last = &entry->extents[entry->extent_count - 1];

	if (strcmp(first->piece, window->last_piece) == 0)
		return;
	memcpy(window->last_piece, last->piece, sizeof window->last_piece);

	/* An unchanged file stays in the piece in which it was sent, and that is usually large. */
	if (first->offset + entry->size <= READ_AHEAD_DATA_MAX && !(entry->flags & ENTRY_UNCHANGED))
		piece_window_add(window, number, first->piece);
}

int
piece_window_get(struct piece_window *window, struct returned_tree *tree, const char *sha256, char *buffer,
    size_t *size)
{
	json_auto_t *reply = read_ahead_take(&window->reads, sha256);
	const json_t *data = json_object_get(reply, "data");

	if (!data)
		return returned_get_piece(tree, sha256, buffer, size);
	*size = json_string_length(data);
	memcpy(buffer, json_string_value(data), *size);
	tree->error = ZKQ_OK;
	return ZKQ_OK;
}
