/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cache.h: the replies that a handle keeps for calls that read the same znodes again and again, and the budget of
 * requests that these calls share.
 *
 * A reply is kept until its ZooKeeper watch fires. ZooKeeper delivers a watch event before any reply that shows the
 * change, so the cache is as current as the last message from the server. Three cases need more than that:
 *
 * - Definitions and results never change. They get no watch, and the least recently used ones are dropped.
 *   Retention removes results, though, so one counts only while the cached state of done/<seg> shows that it exists.
 * - A watch on a znode that is never created would stay in the server. So a znode counts as absent if the cached
 *   listing of its parent lacks it.
 * - A data watch does not report the number of children, and a child watch does not report the data version. Where
 *   methods use these members of a stat, the cache sets the other watch too.
 */
#pragma once

#include "lib/handle/call.h"

/* The tag of the requests that the cache makes by itself. */
#define TAG_CACHE 0x43414348u

/* A reply in the form in which the server sent it. */
struct cached_reply {
	struct raw_reply raw;
	bool unprotected; /* as in struct zk_reply */
};

/*
 * Returns whether the reply to a read is known. If so, *reply is valid until the next event. arena, which may be NULL
 * if the reply is not needed, receives the array of children.
 */
bool cache_lookup(struct zkq *handle, const struct zk_request *request, struct arena *arena,
    struct cached_reply *reply);
/*
 * Changes a read into one whose reply can be kept. Returns false if there are too many watches, so that a change of the
 * znode will go unnoticed.
 */
bool cache_prepare(const struct zkq *handle, struct zk_request *request);
/* Keeps the reply to a request for which cache_prepare() has returned true. */
void cache_store(struct zkq *handle, const struct zk_reply *reply);
/*
 * Must be called for every event of the link. Returns whether data that a call has read before this event may be out of
 * date.
 */
bool cache_handle_event(struct zkq *handle, const struct core_event *event);
/* Sends a request if the server has been silent for a while, so that handle->last_reply_ms advances. */
void cache_probe(struct zkq *handle);
void cache_free(struct zkq *handle);

/* Returns whether the budget, the rate limit that the cached calls of a handle share, allows another request now. */
bool budget_available(const struct zkq *handle);
/* Counts a request about a znode of this kind. It may overdraw the budget. */
void budget_charge(struct zkq *handle, enum node_kind kind);
