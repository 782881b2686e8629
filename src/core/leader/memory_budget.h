/* SPDX-License-Identifier: Apache-2.0 */
/* memory_budget.h: estimates the memory that the tree takes on each ZooKeeper server, and marks queues as full. */
#pragma once

#include "core/leader/rule.h"

struct memory_budget_rule {
	int64_t tasks_bytes; /* the estimate for the tasks and open failures of all queues */
	int64_t next_ms;     /* the estimate is not updated before this time */
};

struct memory_budget_queue {
	bool full;          /* the queue accepts no more tasks */
	bool publishing;    /* the transaction that publishes the value of "full" is pending */
	int64_t bytes;      /* the estimate for the queue's tasks and open failures */
	int64_t task_bytes; /* the average size of one task */
	/* The failures since the segment seg was opened: */
	uint32_t seg;
	uint64_t failed_before;                           /* the queue's count of failed tasks at that time */
	int64_t rejections_before, rejected_bytes_before; /* the totals in retention.h when that segment was opened */
};

void memory_budget_run(struct dispatcher *d);
