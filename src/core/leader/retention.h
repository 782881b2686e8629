/* SPDX-License-Identifier: Apache-2.0 */
/* retention.h: removes old results, dead letters and idempotency keys. */
#pragma once

#include "core/leader/rule.h"

struct retention_queue {
	struct retention *state; /* non-NULL between retention_start() and retention_end() */
	int64_t results_bytes;   /* estimated server memory of the results */
	int64_t letters_bytes;   /* estimated server memory of the dead letters, when they were last measured */
	uint64_t failed_before;  /* the number of failed tasks at that time */
	bool letters_due;        /* the dead letters are to be measured soon */
	bool results_due;        /* the results are to be counted soon */
};

void retention_start(struct dispatcher *d, struct queue *queue);
void retention_end(struct dispatcher *d, struct queue *queue);
void retention_run(struct dispatcher *d, struct queue *queue);
/* Returns whether no removal is in progress. */
bool retention_idle(const struct queue *queue);
/* Bring the next check forward, after many tasks have failed or after a segment has been deleted, respectively. */
void retention_letters_grew(struct queue *queue);
void retention_results_grew(struct queue *queue);
/* Leaves one new dead letter out of the estimate of their size. */
void retention_ignore_letter(struct queue *queue);
