/* SPDX-License-Identifier: Apache-2.0 */
/*
 * workload.h: gives each job or command that keeps failing on a worker a line of its own, so that the placement round
 * can keep its tasks from that worker and let the other tasks of the class pass. See "Workers on which tasks keep
 * failing" in PROTOCOL.md. The lines follow from the reports of the workers, which limits their number.
 */
#pragma once

#include "core/tree/tree.h"

struct worker;

/* Adds and removes lines as the reports require, and reads the commands of tasks where they are needed. */
void workload_run(struct tree *tree);
/*
 * Returns whether a streak in the worker's report has reached its limit with failures that count against the worker:
 * they are abnormal, or the workload has succeeded on another worker, or it is running on one that does better.
 */
bool workload_blames(const struct tree *tree, const struct worker *worker, const struct streak *streak);
