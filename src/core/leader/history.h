/* SPDX-License-Identifier: Apache-2.0 */
/* history.h: records the activity of the cluster in R/history, one step of HISTORY_STEP_MS at a time. */
#pragma once

#include "core/leader/rule.h"

struct history_rule {
	/* The step that is being counted: */
	int64_t start_ms;  /* the start on the servers' clock; 0 = counting has not begun */
	bool taken_over;   /* this leader has not seen its beginning */
	int64_t sample_ms; /* when the slots are sampled next */
	int64_t samples, slots_sum, taken_sum;
	/* The last step that has ended: */
	struct arena arena;
	struct rec_step ended;
	struct rec_step totals; /* the data of R/history that goes with it */
	bool unwritten;
	bool busy;             /* a read or a transaction is pending */
	int64_t not_before_ms; /* the earliest time of the next attempt to write the step */
};

void history_run(struct dispatcher *d);
void history_stop(struct dispatcher *d);
