/* SPDX-License-Identifier: Apache-2.0 */
/*
 * recall.h: recalls tasks, that is, orders workers to return assigned tasks (claims) that they have not started.
 */
#pragma once

#include "core/leader/rule.h"

struct recall_rule {
	int64_t check_ms;       /* the earliest time of the next search for claims that have waited too long */
	int64_t pause_check_ms; /* the same for the claims of paused queues */
};

struct recall_worker {
	bool pending; /* a transaction with orders is pending */
	bool surplus; /* the worker must return the tasks that it holds beyond what it has asked for */
	int promised; /* during recall_run(): how many of its free slots are set aside for tasks of other workers */
};

/* Call this after an assignment. If the worker has too many claims now, recalls those of lower priorities. */
void recall_urgent(struct dispatcher *d, struct worker *worker);
/* Makes recall_run() recall the claims that the worker has prefetched. */
void recall_surplus(struct worker *worker);
/* Recalls surplus claims, and waiting claims that could start elsewhere or whose queue is paused. */
void recall_run(struct dispatcher *d);
