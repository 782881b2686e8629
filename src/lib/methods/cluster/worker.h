/* SPDX-License-Identifier: Apache-2.0 */
/*
 * worker.h: the JSON objects for workers and dispatchers, as worker.list and dispatcher.list return them.
 */
#pragma once

#include "lib/handle/snapshot.h"

/* Returns all incarnations of workers, sorted by name, as an array in arena that ends with NULL. */
const struct worker **worker_sort(struct arena *arena, const struct tree *tree);
/* Returns a new array of the workers that have a session or claims, sorted by name. */
json_t *describe_workers(const struct tree_snapshot *snapshot);
/* Like describe_workers() with a snapshot of its own. *array is always a new array, and is empty after an error. */
int worker_read_active(struct zkq_call *call, json_t **array);
/*
 * Like worker_read_active(), plus all drains: also those that a worker has not seen yet, and those of absent workers.
 * With down, it includes the workers that are only remembered. *array is always a new array.
 */
int worker_read_known(struct zkq_call *call, bool down, json_t **array);
/* Returns ZKQ_OK if one of the workers has this name, and otherwise ZKQ_ENOENT with a hint. */
int worker_require(struct zkq_call *call, const json_t *workers, const char *name);
/* Adds all drains to such an array, and the workers that have only a drain. Returns an error of call_read(). */
int worker_add_drains(struct zkq_call *call, json_t *array);
/* Adds the workers that are down to such an array. Returns an error of call_read(). */
int worker_add_down(struct zkq_call *call, json_t *array);
/*
 * Reads the record of every worker that the leader remembers, running or not, except for the names in the set skipped,
 * which may be NULL. Returns an error of call_await_optional().
 */
int worker_read_roster(struct zkq_call *call, const json_t *skipped, reply_fn *each, void *context);
/*
 * Reads the records of the workers that wait because another one has their name. each may get a reply without a
 * record. Returns an error of call_await_optional().
 */
int worker_read_duplicates(struct zkq_call *call, const struct tree *tree, reply_fn *each, void *context);
/* Returns a clause, in arena, that names the machine of such a record. */
const char *worker_describe_duplicate(struct arena *arena, const struct rec_worker *record);
/*
 * Reads the dispatchers, the leader first. *array is always a new array, and is empty after an error. Returns an error
 * of call_read(), ZKQ_ENOTREE or ZKQ_ENOAUTH.
 */
int describe_dispatchers(struct zkq_call *call, json_t **array);
/* Returns the reason of a drain, or NULL. A reason that names a task which the caller may not read is replaced. */
const char *worker_drain_reason(const struct zkq_call *call, const struct rec_drain *drain);
