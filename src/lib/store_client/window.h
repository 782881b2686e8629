/* SPDX-License-Identifier: Apache-2.0 */
/*
 * window.h: lets one call have several requests for pieces in flight: uploads, checks and downloads, together at most
 * READ_AHEAD_CALLS_MAX. Checks and downloads are announced first, and are read ahead (base/read_ahead.h).
 *
 * The requests run in the background (piece_request.h). If one cannot start or fails, the call makes it itself, with
 * the patience of its client. Once the call is throttled (struct zkq_call), it makes all further requests itself, one
 * at a time.
 *
 * The functions that return an error block and return as those of client.h do. The others do not block, except for
 * window_take().
 */
#pragma once

#include "base/read_ahead.h"
#include "files/manifest.h"
#include "lib/store_client/piece_request.h"

/*
 * Is called when the download of a piece is due, with the number that it was announced with. May fill in source, which
 * has zeros. Returns false if the piece is not needed. Must not block.
 */
typedef bool piece_source_fn(void *context, int number, const char *sha256, struct piece_source *source);

/* The requests of one transfer. They point to this structure, so do not copy or move it while it is open. */
struct store_window {
	struct store_client *client;
	int parts_number; /* for window_announce_parts(); the caller may change it */
	bool has_stored;  /* read-only: an upload has succeeded */

	/* Private: */
	piece_source_fn *find_source;
	void *context;
	struct read_ahead reads;
	struct early_read *uploads; /* running or failed, the oldest first */
	bool has_searched;          /* for instances */
	struct {
		bool is_new;
		int64_t discovered_ms; /* identifies the list of instances */
		int instance;          /* the one that works, or -1 if none does */
	} failover;                    /* a change of instance that is not yet applied to the client */
};

/* Initializes a window for client->call, which must close it before it ends. find_source may be NULL. */
void window_open(struct store_window *window, struct store_client *client, piece_source_fn *find_source, void *context);
/* Cancels all requests, including the uploads. */
void window_close(struct store_window *window);

/*
 * Like store_put_piece(), but may copy the piece and return before it is stored, so an error can be that of an earlier
 * piece. With asks_first, a piece that the store has is not sent. Nothing may refer to the piece until window_flush()
 * has succeeded.
 */
int window_put(struct store_window *window, const char *sha256, const void *data, size_t size, bool asks_first);
/* Waits until all uploads are stored, or one has failed. */
int window_flush(struct store_window *window);

/* Announces a call of window_has(). Here and below, an invalid checksum is ignored. */
void window_announce_check(struct store_window *window, const char *sha256);
/* Like store_has_piece(). */
int window_has(struct store_window *window, const char *sha256);

/* Announces the download of a piece that is expected to have from 1 to size bytes. number is for find_source. */
void window_announce(struct store_window *window, int number, const char *sha256, size_t size);
/* Announces the pieces with the contents of an entry. Consecutive files that share a piece announce it once. */
void window_announce_file(struct store_window *window, int number, const struct manifest_entry *entry);
/* Announces the parts of a manifest before all other pieces. Its context is the window. */
manifest_parts_fn window_announce_parts;
/*
 * Blocks for an announced download, and copies the verified piece to buffer. Returns false if the caller has to
 * download it, which is also how it learns of any error.
 */
bool window_take(struct store_window *window, const char *sha256, void *buffer, size_t capacity, size_t *size);
/* Like store_get_piece(). */
int window_get(struct store_window *window, const char *sha256, void *buffer, size_t capacity, size_t *size);
/* Frees the announced download of a piece that the caller has found elsewhere. */
void window_skip(struct store_window *window, const char *sha256);
