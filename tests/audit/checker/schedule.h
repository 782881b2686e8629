/* SPDX-License-Identifier: Apache-2.0 */
/*
 * schedule.h: checks how the leader handles the scheduled times of each schedule. A schedule's cursor is the znode in
 * which the leader records the last scheduled time that it has handled.
 *
 * I17: the leader moves a schedule's cursor only forward. It counts each scheduled time exactly once, as made, skipped
 * or missed, and never early. The transaction creates exactly the task that it counts as made.
 */
#pragma once

#include "tests/audit/checker/step.h"

struct schedule {
	char *name; /* "default/nightly" */
	UT_hash_handle hh;
	bool known;                                   /* the cursor has been seen, with no gap since */
	int64_t at_ms;                                /* position of the cursor when last seen */
	char times[256];                              /* time specification in that cursor */
	int64_t last_made, last_skipped, last_missed; /* counters in that cursor */
	int64_t created, skipped, missed;             /* totals within this log */
};

/* Checks a change to a schedule or to its cursor. */
void schedule_changed(struct step *step, const struct change *change, const struct node *node);
/* Invalidates the saved cursors, after a gap in the log. */
void schedule_invalidate_all(struct audit *audit);
void schedule_free_all(struct audit *audit);
