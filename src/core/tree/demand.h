/* SPDX-License-Identifier: Apache-2.0 */
/*
 * demand.h: how many more slots each queue could use now ("slots_wanted" in zkq-worker(8)). The leader's metrics and
 * queue.list both take the figure from here.
 */
#pragma once

#include "core/tree/tree.h"

struct queue;

/*
 * Computes the demand of all queues. It may be called outside a step, but not during a placement round. It assigns and
 * reads nothing. The cost depends on the numbers of classes, claims and free slots, not on that of waiting tasks.
 */
void demand_update(struct tree *tree);
/* Returns the queue's demand from the last demand_update(), rounded up to whole slots. */
int64_t demand_slots(const struct queue *queue);
