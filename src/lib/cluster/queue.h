/* SPDX-License-Identifier: Apache-2.0 */
/*
 * queue.h: queues, for other methods.
 */
#pragma once

#include "lib/handle/snapshot.h"

/*
 * Describes the queues of a snapshot as queue.list does, sorted by name; only one if the call's request has the member
 * "queue". Reads the sizes of their inboxes and results. *array is always a new array, and is empty after an error.
 */
int describe_queues(struct zkq_call *call, const struct tree_snapshot *snapshot, json_t **array);
/* Like describe_queues(), with a snapshot of its own. Returns ZKQ_ENOQUEUE if the requested queue does not exist. */
int queue_read_all(struct zkq_call *call, json_t **array);
/* Creates a queue as queue.create does. Returns ZKQ_EEXIST if it exists, and ZKQ_EBUSY if it is being deleted. */
int queue_create(struct zkq_call *call, const char *name);

/* ---- obsolete; see queue_old.c ---- */

struct queues {
	const char *only; /* tell only of this one; "" = all */
	zkq_queue_fn *callback;
	struct queue_seen *list;
	int count;
};

/*
 * The steps of a query that read query->queues, after SNAPSHOT_STEPS. They call back for each queue, and leave their
 * number as total.
 */
#define QUEUE_STEPS queue_count_tasks, queue_fetch_reasons, queue_fetch_dirs, queue_fetch_results, queue_deliver_all
#define QUEUE_STEP_COUNT 5
query_step_fn queue_count_tasks, queue_fetch_reasons, queue_fetch_dirs, queue_fetch_results, queue_deliver_all;
