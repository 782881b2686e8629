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
	int64_t next_ms;    /* the estimates are not updated before this time */
	enum {
		BUDGET_WRITTEN, /* ZooKeeper has the record in tree.budget */
		BUDGET_WRITING,
		BUDGET_UNWRITTEN, /* the write has failed, and is repeated at retry_ms */
	} record;
	int64_t retry_ms;
	/* Scheduled runs that the estimates may not include yet: those of one period, and of the period before it. */
	int64_t run_period, run_bytes, earlier_run_bytes;
};

struct memory_budget_queue {
	struct budget budget; /* the leader's own view; limit is 0 before the first estimate */
	bool full;            /* the queue accepts no more tasks */
	bool publishing;      /* the transaction that publishes the value of "full" is pending */
};

enum run_room {
	RUN_FITS,
	RUN_MAY_FIT, /* that depends on runs that are not measured yet; ask again shortly */
	RUN_DOES_NOT_FIT,
};

void memory_budget_run(struct dispatcher *d);
/* Returns whether the budget has room for a regular run of a schedule of this queue. */
enum run_room memory_budget_check_run(struct dispatcher *d, const struct queue *queue,
    const struct rec_schedule *schedule);
/* Reports that such a run is being created. */
void memory_budget_add_run(struct dispatcher *d, const struct rec_schedule *schedule);
