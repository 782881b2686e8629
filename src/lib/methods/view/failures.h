/* SPDX-License-Identifier: Apache-2.0 */
/* failures.h: groups the recent failures by the hash of their error line. */
#pragma once

#include "lib/handle/method.h"
#include "lib/handle/snapshot.h"

/*
 * Adds the members of the reply of failure.list to reply, for the last period_ms. queue is NULL for all queues. Returns
 * an error of call_read(), ZKQ_ENOTREE, ZKQ_ENOQUEUE or ZKQ_ENOAUTH.
 */
int failures_describe(struct zkq_call *call, const char *queue, int64_t period_ms, json_t *reply);
/*
 * Adds the reply of failure.list for FAILURES_PERIOD_MS to failures, unless the results may not be read, and calls
 * tree_snapshot_load(). In any case, call tree_snapshot_free() afterwards.
 */
int failures_load_with_snapshot(struct zkq_call *call, json_t *failures, struct tree_snapshot *snapshot);
