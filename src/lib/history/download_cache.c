/* SPDX-License-Identifier: Apache-2.0 */
/*
 * download_cache.c: the entries are members of a JSON object, which keeps the order of their insertion.
 */
#include "config.h"

#include "lib/history/download_cache.h"

#include "lib/handle/handle.h"

/* A page of the console reads about 4 MiB at most, and usually far less. */
#define CACHE_BYTES_MAX (32 << 20)
#define ENTRY_BYTES 640 /* the memory for a key and the object of its entry */

static size_t
count_bytes(const json_t *entry)
{
	return ENTRY_BYTES + json_string_length(json_object_get(entry, "data"));
}

void
download_cache_drop(struct zkq_call *call, const char *key)
{
	struct cache *cache = &call->handle->cache;
	const json_t *entry = json_object_get(cache->downloads, key);

	if (!entry)
		return;
	cache->download_bytes -= count_bytes(entry);
	json_object_del(cache->downloads, key);
}

/* Takes ownership of entry. */
static void
append_entry(struct zkq_call *call, const char *key, json_t *entry)
{
	struct cache *cache = &call->handle->cache;

	if (!cache->downloads)
		cache->downloads = json_object();
	download_cache_drop(call, key);
	cache->download_bytes += count_bytes(entry);
	put_value(cache->downloads, key, entry);
	while (cache->download_bytes > CACHE_BYTES_MAX)
		download_cache_drop(call, json_object_iter_key(json_object_iter(cache->downloads)));
}

json_t *
download_cache_find(struct zkq_call *call, const char *key, int64_t max_age_ms)
{
	json_t *entry = json_object_get(call->handle->cache.downloads, key);

	if (!call->watched || !entry || link_now_ms() - get_int(entry, "stored_ms", 0) > max_age_ms)
		return NULL;
	append_entry(call, key, json_incref(entry));
	return json_incref(json_object_get(entry, "data"));
}

void
download_cache_store(struct zkq_call *call, const char *key, json_t *data)
{
	if (call->watched)
		append_entry(call, key, json_pack("{sO sI}", "data", data, "stored_ms", (json_int_t)link_now_ms()));
}
