/* SPDX-License-Identifier: Apache-2.0 */
/*
 * worker.h: the JSON objects for workers and dispatchers, as worker.list and dispatcher.list return them.
 */
#pragma once

#include "lib/handle/snapshot.h"

/* Returns a new array of the workers that have a session or claims, sorted by name. */
json_t *describe_workers(const struct tree_snapshot *snapshot);
/* Like describe_workers(), with a snapshot of its own. *array is always a new array, and is empty after an error. */
int worker_read_all(struct zkq_call *call, json_t **array);
/*
 * Reads the dispatchers, the leader first. *array is always a new array, and is empty after an error. Returns an error
 * of call_read(), ZKQ_ENOTREE or ZKQ_ENOAUTH.
 */
int describe_dispatchers(struct zkq_call *call, json_t **array);
