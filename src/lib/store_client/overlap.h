/* SPDX-License-Identifier: Apache-2.0 */
/*
 * overlap.h: transfers large pieces in background calls, while the caller reads, hashes or writes other ones.
 *
 * A background transfer needs a spare buffer (base/spare.h), and a client whose last large piece was fast. On a slow
 * link, it would gain nothing, and would occupy more of the store's memory. In all other cases, these functions do
 * just what those of client.h do. They also block and return in the same way.
 *
 * The transfers that a call has started are cancelled when it ends.
 */
#pragma once

#include "lib/store_client/client.h"

#define OVERLAP_DOWNLOADS_MAX 3 /* for one call: while a piece arrives, threads verify two others */

/*
 * Like store_put_piece(), but may copy the piece and return before it is stored, so an error can be that of an earlier
 * piece. Nothing may refer to the piece until overlap_finish_uploads() has succeeded.
 */
int overlap_put_piece(struct store_client *client, const char *sha256, const void *data, size_t size);
/* Returns whether client->call has uploads whose outcome it has not received. Does not block. */
bool overlap_has_uploads(const struct store_client *client);
/* Waits until those uploads are stored, or one has failed. */
int overlap_finish_uploads(struct store_client *client);

/* May start to download a piece of this size, which any call of the handle can then get. Does not block. */
void overlap_prefetch(const struct store_client *client, const char *sha256, size_t size);
/* Like store_get_piece(), but uses a prefetched piece if it arrives soon and intact. */
int overlap_get_piece(struct store_client *client, const char *sha256, void *buffer, size_t capacity, size_t *size);
