/* SPDX-License-Identifier: Apache-2.0 */
/*
 * counters.h: counters for metrics. No decision depends on them.
 */
#pragma once

#include "core/tree/tree.h"

struct claim;

void counters_assigned(struct tree *tree, const struct claim *claim);
/* Adds the tasks that have ended since the worker's previous report to the counts of their queues. */
void counters_report(struct tree *tree, struct worker *worker, const struct rec_report *report);
/* Counts a task that the leader itself has ended. count points to a member of the queue's counts. */
void counters_end(struct tree *tree, uint64_t *count);

/* The activity of a queue in the unfinished step of the history (core/leader/history.c). */
/* Counts a task, not a job, that the leader has ended as a failure. */
void counters_failed(struct queue *queue);
/* Raises the numbers of ended tasks to these, if they are lower. */
void counters_raise_activity(struct queue *queue, int64_t done, int64_t failed);
/* Returns the activity, and begins a new step. */
struct rec_activity counters_take_activity(struct queue *queue);
