/* SPDX-License-Identifier: Apache-2.0 */
/* retention.h: removes old results, dead letters and idempotency keys. */
#pragma once

#include "core/leader/rule.h"

struct retention_queue {
	struct retention *state;    /* non-NULL between retention_start() and retention_end() */
	int64_t results_bytes;      /* estimated server memory of the results */
	int64_t dead_letters_bytes; /* estimated server memory of the dead letters, when they were last measured */
	uint64_t failed_before;     /* the queue's count of failed tasks when the dead letters were last measured */
	bool dead_letters_due;      /* the dead letters are to be measured soon */
	bool results_due;           /* the results are to be counted soon */
};

void retention_start(struct dispatcher *d, struct queue *queue);
void retention_end(struct dispatcher *d, struct queue *queue);
void retention_run(struct dispatcher *d, struct queue *queue);
/* Returns whether no removal is in progress. */
bool retention_idle(const struct queue *queue);
/*
 * Bring the next check forward: of the dead letters after many tasks have failed, or of the results after a segment has
 * been deleted.
 */
void retention_letters_grew(struct queue *queue);
void retention_results_grew(struct queue *queue);
/* Excludes one new dead letter, which is known to be small, from the estimated size of the queue's dead letters. */
void retention_ignore_letter(struct queue *queue);
