/* SPDX-License-Identifier: Apache-2.0 */
/*
 * removals.h: a reference for the early removal of results in all queues. It knows only the transactions, the tree and
 * the records of the imitated store, and shares no code with the leader. It reports violations with invariant_break().
 * A queue that is being deleted is exempt, and so are the limits retain_count and retain_bytes.
 *
 *     S1  A result that is younger than its queue's time limit is removed only if it has a record or is expendable.
 *         The age of a successful member counts from the end of its job.
 *     S3  In a queue without a history, spilled_ms covers such a record before the removal. It never decreases.
 *     S4  An expendable result goes without a record only if no store records its queue.
 *     S5  While the tree stays below half of its budget, no result goes early, and no spilling is requested.
 *     F1  evicted_ms or evicted_skipped_ms covers an open failure before its removal. They never decrease.
 *     F2  The newest failure of a schedule stays, unless a later run has succeeded.
 */
#pragma once

#include "store.h"

struct removals;

struct removal_counts {
	int spilled;      /* results that have gone early with a record */
	int expended;     /* and without one */
	int evicted;      /* open failures, which are also in one of the above if they were young */
	int peak_percent; /* of the budget, for the whole tree */
};

/* Begins to follow the transactions of a cluster without results. An earlier on_txn is still called. */
struct removals *removals_new(struct cluster *cluster, const struct store *store);
void removals_free(struct removals *removals);
struct removal_counts removals_count(const struct removals *removals);
