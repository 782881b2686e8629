/* SPDX-License-Identifier: Apache-2.0 */
/*
 * activity.h: records the activity of the cluster in R/history, as counts per "step", an interval of ACTIVITY_STEP_MS.
 */
#pragma once

#include "core/leader/rule.h"

struct activity_rule {
	/* The current interval: */
	int64_t start_ms;  /* the start on the servers' clock; 0 = counting has not begun */
	bool taken_over;   /* this leader has not observed the whole interval, so its counts are partial */
	int64_t sample_ms; /* when the numbers of total and used slots are sampled next */
	int64_t samples, slots_sum, taken_sum;
	/* The last interval that has ended: */
	struct arena arena;
	struct rec_step ended;
	struct rec_step totals; /* the workers' cumulative task counts at its end, stored as the data of R/history */
	bool unwritten;
	bool busy;             /* a read or a transaction is pending */
	int64_t not_before_ms; /* the earliest time of the next attempt to write the ended interval */
};

void activity_run(struct dispatcher *d);
void activity_stop(struct dispatcher *d);
