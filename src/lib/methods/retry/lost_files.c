/* SPDX-License-Identifier: Apache-2.0 */
/*
 * lost_files.c: reads returned files as the worker of a receiving member would.
 */
#include "config.h"

#include "lib/methods/retry/lost_files.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/util/alloc.h"
#include "lib/methods/output/returned.h"
#include "lib/methods/store/input.h"

#define SAMPLE_SIZE 100 /* sources of one stage */

struct probe {
	struct returned_tree tree;
	char *buffer; /* for one piece */
};

static const char *
get_piece(void *context, const char *sha256, size_t *len)
{
	struct probe *probe = context;

	return returned_get_piece(&probe->tree, sha256, probe->buffer, len) == ZKQ_OK ? probe->buffer : NULL;
}

/* Consecutive files often share a piece, which is then read only once. */
static int
read_contents(struct probe *probe, const struct manifest *manifest)
{
	const char *last = "";
	size_t len;

	EACH_ENTRY (entry, manifest)
		window_announce_file(probe->tree.window, 0, entry);
	EACH_ENTRY (entry, manifest) {
		for (size_t i = 0; i < entry->extent_count; i++) {
			const char *piece = entry->extents[i].piece;

			if (strcmp(last, piece) == 0)
				continue;

			const int error = returned_get_piece(&probe->tree, piece, probe->buffer, &len);
			if (error != ZKQ_OK)
				return error;
			last = piece;
		}
	}
	return ZKQ_OK;
}

static int
read_tree(struct probe *probe, bool with_contents)
{
	struct manifest manifest = { 0 };
	struct zkq_call *call = probe->tree.store->call;
	const uint64_t bytes_before = call->json_bytes;
	int error = returned_load(&probe->tree, &manifest, input_budget(call), get_piece, probe);

	if (error == ZKQ_OK && with_contents)
		error = read_contents(probe, &manifest);
	manifest_free(&manifest);
	call->json_bytes = bytes_before;
	return error;
}

static int
read_trees(const struct sources *sources, int count, bool with_contents)
{
	struct probe probe = { .buffer = xmalloc(PIECE_MAX) };
	struct store_client store;
	struct store_window window;
	char id[ID_MAX + 1];
	int error = ZKQ_OK;

	store_client_init(&store, sources->call, sources->queue, STORE_READ);
	store.patience_ms = 0;
	window_open(&window, &store, returned_find_source, &probe.tree);
	for (const struct source *source = sources->list; error == ZKQ_OK && source < sources->list + count; source++) {
		id_write(&source->id, id);
		probe.tree = (struct returned_tree){ .store = &store,
			.window = &window,
			.id = id,
			.worker = source->worker,
			.root = source->sha256,
			.bytes = source->bytes,
			.attempt = (int)source->attempt };
		error = read_tree(&probe, with_contents);
	}

	window_close(&window);
	free(probe.buffer);
	if (error == ZKQ_ENOENT || error == ZKQ_EDAMAGED)
		return ZKQ_ENOENT;
	return call_check(sources->call);
}

int
lost_files_sample(const struct sources *sources)
{
	return read_trees(sources, MIN(sources->count, SAMPLE_SIZE), false);
}

int
lost_files_search(const struct sources *sources)
{
	return read_trees(sources, sources->count, true);
}
