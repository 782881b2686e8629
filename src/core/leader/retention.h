/* SPDX-License-Identifier: Apache-2.0 */
/* retention.h: removes old results and idempotency keys. */
#pragma once

#include "core/leader/rule.h"

struct retention_queue {
	struct retention *state;            /* non-NULL between retention_start() and retention_end() */
	int64_t results_bytes;              /* estimated server memory of the results */
	int64_t failure_bytes;              /* the same for the open failures that have outlasted the other results */
	int64_t rejections, rejected_bytes; /* totals of retention_add_rejection() */
	bool results_due;                   /* the results are to be counted soon */
};

void retention_start(struct dispatcher *d, struct queue *queue);
void retention_end(struct dispatcher *d, struct queue *queue);
void retention_run(struct dispatcher *d, struct queue *queue);
/* Returns whether no removal is in progress. */
bool retention_idle(const struct queue *queue);
/* Brings the next check of the results forward, after a segment has been deleted. */
void retention_results_grew(struct queue *queue);
/* Counts a result in the open segment that never was a task there. bytes is the size of the text that it contains. */
void retention_add_rejection(struct dispatcher *d, struct queue *queue, size_t bytes);
