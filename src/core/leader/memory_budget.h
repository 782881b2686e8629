/* SPDX-License-Identifier: Apache-2.0 */
/*
 * memory_budget.h: estimates the memory that the tree takes on each ZooKeeper server, publishes the estimates for
 * clients, and marks queues as full.
 */
#pragma once

#include "core/leader/rule.h"
#include "core/model/budget.h"

struct memory_budget_rule {
	int64_t live_bytes; /* the present size of everything other than results, without reservations */
	bool is_half_full;  /* the tree uses more than half of the budget, so results need records */
	int64_t next_ms;    /* the estimates are not updated before this time */
	enum {
		BUDGET_WRITTEN, /* ZooKeeper has the record in tree.budget */
		BUDGET_WRITING,
		BUDGET_UNWRITTEN, /* the write has failed, and is repeated at retry_ms */
	} record;
	int64_t retry_ms;
};

struct memory_budget_queue {
	struct budget budget; /* the leader's own view; limit is 0 before the first estimate */
	int64_t used_bytes;   /* the present size of all its znodes */
	bool full;            /* the queue accepts no more tasks */
	int publishing;       /* the number of pending transactions that publish the value of "full" */
	uint32_t guesses;     /* how many segments after the known tail the next attempt to set the flag also tries */
};

void memory_budget_run(struct dispatcher *d);
/* Returns the leader's own view of the queue, or the published one while it has no estimate. */
struct budget memory_budget_of(const struct dispatcher *d, const struct queue *queue);
/* Like memory_budget_rule.is_half_full, but also valid before the first estimate, once tree.budget_read is set. */
bool memory_budget_is_half_full(const struct dispatcher *d);
