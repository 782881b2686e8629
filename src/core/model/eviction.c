/* SPDX-License-Identifier: Apache-2.0 */
/*
 * eviction.c: the rules for evicted failures that the leader and the clients share.
 */
#include "core/model/eviction.h"

#include <string.h>
#include <sys/param.h>

#include "core/model/plan.h"
#include "core/util/text_hash.h"

static int64_t
unless_expired(int64_t ended_ms, int64_t expired_ms)
{
	return ended_ms > MAX(expired_ms, 0) ? ended_ms : 0;
}

struct evictions
evictions_of(const struct zk_reply *done, int64_t retain_age_ms, int64_t now_ms)
{
	const struct rec_removals *noted = &done->record.removals;
	const int64_t expired_ms = now_ms - MAX(retain_age_ms, RETAIN_FAILURE_AGE_MS);

	if (done->rc != RC_OK || done->bad)
		return (struct evictions){ .expired_ms = expired_ms };
	return (struct evictions){ .failed_ms = unless_expired(noted->evicted_ms, expired_ms),
		.skipped_ms = unless_expired(noted->evicted_skipped_ms, expired_ms),
		.other_ms = unless_expired(MAX(noted->horizon_ms, noted->spilled_ms), now_ms - retain_age_ms),
		.expired_ms = expired_ms };
}

bool
evictions_explain(const struct evictions *evictions, int64_t ended_ms)
{
	return unless_expired(ended_ms, evictions->expired_ms) && ended_ms <= evictions->failed_ms;
}

const char *
eviction_dismissal_key(struct arena *arena, const struct task_id *id)
{
	return arena_printf(arena, "dismissal of %s", task_id_format(arena, id));
}

struct node
eviction_dismissal_node(const struct task_id *id)
{
	struct arena arena = { 0 };
	const char *key = eviction_dismissal_key(&arena, id);
	const uint64_t hash = text_hash(key, strlen(key));

	arena_free(&arena);
	return node_of_hash(NODE_KEY, id->queue, hash);
}
