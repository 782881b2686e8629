/* SPDX-License-Identifier: Apache-2.0 */
/*
 * download_cache.h: keeps what the rounds of cluster.watch have downloaded of the history, so that a page that
 * refreshes itself reads each file once.
 *
 * The cache is a part of the read cache of a handle (handle/cache.h), and is emptied with it. A handle has one set of
 * access keys, so nothing is shared between different sets. Other calls neither use nor fill the cache. No function
 * blocks.
 */
#pragma once

#include "lib/handle/call.h"

/* Returns a new reference to the JSON string that was stored under a key at most max_age_ms ago, or NULL. */
json_t *download_cache_find(struct zkq_call *call, const char *key, int64_t max_age_ms);
/* Keeps a reference to a JSON string. If the cache is then too large, the least recently used entries are dropped. */
void download_cache_store(struct zkq_call *call, const char *key, json_t *data);
/* Removes the entry with this key, if there is one. */
void download_cache_drop(struct zkq_call *call, const char *key);
