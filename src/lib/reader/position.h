/* SPDX-License-Identifier: Apache-2.0 */
/*
 * position.h: counts the tasks that compete with a waiting task.
 *
 * A placement round (core/placement/round.h) cannot provide these numbers: it looks only at the first task of each
 * class and priority, and it stops when the workers are full. The numbers are for information and decide nothing.
 */
#pragma once

#include "core/tree/tree.h"

struct task;

/* Tasks compete if a worker could run either of them, or if they are in one queue and share a limit. */
struct position {
	int64_t higher; /* competing tasks of a higher priority, in all queues */
	int64_t before; /* earlier ones of the same queue, priority and group */
	int64_t behind; /* later ones of the same queue: of the same priority and group, or of a lower priority */
	int64_t in_other_queues; /* competing tasks of the same priority in other queues */
	int total_weight;        /* the sum of the weights of those queues and of its own */
	/* a worker that accepts tasks could run it if that worker were idle; false if the task is being migrated */
	bool fits;
};

/*
 * Counts the competitors of a waiting task. Tasks that are held or delayed, or that no worker can run, do not count. A
 * task that is being migrated to a worker precedes all others on that worker, so it competes only with tasks that are
 * being migrated to the same one. If its queue limits priorities, the tasks at or above that limit count as higher.
 */
struct position position_of(const struct tree *tree, const struct task *task);
/* Returns whether the worker accepts tasks, and could run this one if it were idle. */
bool position_eligible(const struct task *task, const struct worker *worker);
