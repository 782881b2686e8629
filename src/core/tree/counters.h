/* SPDX-License-Identifier: Apache-2.0 */
/*
 * counters.h: counters for metrics. No decision depends on them.
 */
#pragma once

#include "core/tree/tree.h"

struct claim;

/* Counts a committed assignment, and records how long its task had waited. */
void counters_assigned(struct tree *tree, const struct claim *claim);
/* Adds the tasks that have ended since the worker's previous report to the counts of their queues. */
void counters_report(struct tree *tree, struct worker *worker, const struct rec_report *report);
/* Counts a task that the leader itself has ended, by incrementing *count, a member of the queue's counts. */
void counters_end(struct tree *tree, uint64_t *count);

/*
 * These functions maintain queue.activity, the task counts for the current ten-minute interval of the activity
 * (core/leader/activity.c).
 */
/* Counts a task, not a job, that the leader has ended as a failure. */
void counters_failed(struct queue *queue);
/*
 * Raises the queue's counts of done and failed tasks to these values, if they are lower. A new leader uses this to
 * restore the counts of its predecessor.
 */
void counters_raise_activity(struct queue *queue, int64_t done, int64_t failed);
/* Returns the queue's counts, and resets them for the next interval. */
struct rec_activity counters_take_activity(struct queue *queue);
