/* SPDX-License-Identifier: Apache-2.0 */
/*
 * eviction.h: what is missing from a queue because results have left ZooKeeper before their time. See "Retention of
 * failures" and "Runs" in PROTOCOL.md. Times are on the servers' clock.
 */
#pragma once

#include "core/model/node.h"
#include "core/util/arena.h"

struct zk_reply;

/* Each of the first members is the latest end of such a result, or 0 if all of them would have expired by now. */
struct evictions {
	int64_t failed_ms;  /* evicted open failures */
	int64_t skipped_ms; /* evicted skipped tasks and jobs */
	int64_t other_ms;   /* results of any other kind that were displaced */
	int64_t expired_ms; /* an open failure that has ended at or before this time would have expired */
};

/* done is the reply to a read of NODE_DONE_ALL as REC_REMOVALS, and retain_age_ms the queue's time limit. */
struct evictions evictions_of(const struct zk_reply *done, int64_t retain_age_ms, int64_t now_ms);
/*
 * Returns whether an eviction explains why the result of a failure is missing, which would otherwise still be kept. The
 * leader notes an eviction first, so read done after that result.
 */
bool evictions_explain(const struct evictions *evictions, int64_t ended_ms);

/* Returns the idempotency key that stands for the label "dismissed" of an evicted run, in arena. */
const char *eviction_dismissal_key(struct arena *arena, const struct task_id *id);
/* Returns the znode of that key. */
struct node eviction_dismissal_node(const struct task_id *id);
