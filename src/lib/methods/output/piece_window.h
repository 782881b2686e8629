/* SPDX-License-Identifier: Apache-2.0 */
/*
 * piece_window.h: reads ahead (base/read_ahead.h) the small pieces of many returned trees, for one call that uses them
 * in order. The trees are called sources, and have numbers.
 */
#pragma once

#include "base/read_ahead.h"
#include "lib/methods/output/returned.h"

/* What is needed to download the pieces of a source. */
struct piece_source {
	char id[ID_MAX + 1];
	char worker[WORKER_NAME_MAX + 1];
	int attempt;
};

/* Fills in source when the download of a piece is due. Returns false if none is needed. Must not block. */
typedef bool piece_source_fn(void *context, int number, const char *sha256, struct piece_source *source);

struct piece_window {
	struct read_ahead reads; /* the caller may lower reads.calls_max */

	/* Private: */
	struct zkq_call *call;
	struct store_client store; /* the instances that the last download has used */
	piece_source_fn *find_source;
	void *context;
	char last_piece[MANIFEST_SHA256_SIZE]; /* of piece_window_add_file() */
};

/* Initializes a window for store->call, which must close it before it ends. */
void piece_window_open(struct piece_window *window, const struct store_client *store, piece_source_fn *find_source,
    void *context);
void piece_window_close(struct piece_window *window);
/* Announces a piece of a source, such as its root. An invalid checksum is ignored. */
void piece_window_add(struct piece_window *window, int number, const char *sha256);
/* Announces the contents of an entry, if it is a small file. Consecutive files that share a piece read it once. */
void piece_window_add_file(struct piece_window *window, int number, const struct manifest_entry *entry);
/* Like returned_get_piece(), but uses the announced download if that has succeeded. */
int piece_window_get(struct piece_window *window, struct returned_tree *tree, const char *sha256, char *buffer,
    size_t *size);
