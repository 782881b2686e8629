/* SPDX-License-Identifier: Apache-2.0 */
/*
 * run_budget.h: decides whether the memory budget has room for the regular run of a schedule.
 */
#pragma once

#include "core/leader/rule.h"
#include "core/model/budget.h"

/* The runs that the estimates may not include yet. */
struct run_budget_rule {
	int64_t period;               /* the number of a short interval of time */
	int64_t bytes, earlier_bytes; /* of the runs in that interval, and in the one before it */
};

enum run_room {
	RUN_FITS,
	RUN_MAY_FIT, /* that depends on runs that are not measured yet; ask again shortly */
	RUN_DOES_NOT_FIT,
};

/* Returns the leader's own view of the queue's budget, or the published one while a new leader has no estimate. */
struct budget run_budget_view(const struct dispatcher *d, const struct queue *queue);
/* Returns whether the budget has room for a regular run of a schedule of this queue. */
enum run_room run_budget_check(struct dispatcher *d, const struct queue *queue, const struct rec_schedule *schedule);
/* Reports that such a run is being created. */
void run_budget_add(struct dispatcher *d, const struct rec_schedule *schedule);
