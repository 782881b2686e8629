/* SPDX-License-Identifier: Apache-2.0 */
/*
 * queue.h: lists and creates queues, on behalf of other methods.
 */
#pragma once

#include "lib/handle/snapshot.h"

/*
 * Describes the queues of a snapshot as queue.list does, sorted by name; only one if the call's request has the member
 * "queue". Reads the sizes of their inboxes and results, and with_age also "oldest_seconds". *array is always a new
 * array, and is empty after an error.
 */
int describe_queues(struct zkq_call *call, const struct tree_snapshot *snapshot, bool with_age, json_t **array);
/* Like describe_queues(), with a snapshot of its own. Returns ZKQ_ENOQUEUE if the requested queue does not exist. */
int queue_read_all(struct zkq_call *call, json_t **array);
/* Creates a queue as queue.create does. Returns ZKQ_EEXIST if it exists, and ZKQ_EBUSY if it is being deleted. */
int queue_create(struct zkq_call *call, const char *name);
