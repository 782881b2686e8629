/* SPDX-License-Identifier: Apache-2.0 */
/*
 * archive.h: downloads and verifies the files that an attempt has returned, from the store or else from its worker.
 */
#pragma once

#include "lib/methods/output/items.h"
#include "lib/methods/store/client.h"

/* The values come from the task's result. */
struct returned_archive {
	const char *id, *worker, *sha256;
	int attempt;
	int64_t started_wall_ms;
	uint64_t bytes;
	bool stored;
};

/*
 * Passes the archive to items, and blocks store->call meanwhile. Returns ZKQ_OK if it is complete and unaltered.
 * Otherwise store->why describes the error, which is one of call_wait() or one of these:
 *
 *     ZKQ_ENOENT       neither the store nor the worker has the archive
 *     ZKQ_EDAMAGED     it does not match the result
 *     ZKQ_ESTOREDOWN   the store may have it but is unavailable, or the worker has too many downloads
 *     ZKQ_EBUSY        only the worker can have it, and cannot be reached; it may be gone for good
 */
int archive_read(struct store_client *store, const struct returned_archive *archive, struct output_items *items);
/* Like archive_read(), but appends the archive to the file fd. Returns ZKQ_ESYSTEM if that fails. */
int archive_download(struct store_client *store, const struct returned_archive *archive, int fd);
