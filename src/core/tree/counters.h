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
