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
	bool has_adopted;   /* is_half_full is valid, at first as the previous leader has published it */
	int64_t next_ms;    /* the estimates are not updated before this time */
	/* The size of all results, as the previous leader has published it. */
	int64_t adopted_bytes;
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
