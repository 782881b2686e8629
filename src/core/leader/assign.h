/* SPDX-License-Identifier: Apache-2.0 */
/*
 * assign.h: assigns tasks to workers, by writing the claim znodes that a placement round (core/tree/match.h) has
 * chosen.
 */
#pragma once

#include "core/leader/rule.h"

struct assign_rule {
	uint64_t fence_counter; /* the second half of the last fencing token issued; increases with each claim */
	/*
	 * Token bucket for max_rate: the assignments allowed now, in thousandths of a task, and the time of the last
	 * refill.
	 */
	int64_t allowance, allowance_ms;
	int64_t first_round_ms; /* the latest time for the first round of this leader; 0 = no task was ready yet */
};

struct assign_worker {
	bool succeeded; /* this leader has assigned a task to the worker */
};

/* Runs a placement round if one is due. */
void assign_run(struct dispatcher *d);
