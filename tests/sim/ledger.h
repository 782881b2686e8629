/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ledger.h: a reference for retention and the memory budget in the queue "default". It knows only the transactions and
 * the tree, and uses none of the leader's estimates or records. It reports violations with invariant_break().
 *
 *     B1  All znodes together stay within about the budget.
 *     B2  An idempotency key stays while its task or result exists, and for its minimum lifetime.
 *     B3  The result of a successful member stays until its job, and any retry of that, have ended, whatever
 *         else is accepted. Only a job whose own results exceed the typical size is exempt.
 *     B4  With the default budget, a result stays for the queue's time limit after the end of those jobs.
 *     B5  Results and aliases go within a day after their time. Failures are exempt, and so are the other results in
 *         a segment to which B3 or B4 applies.
 */
#pragma once

#include "cluster.h"

struct ledger;

/* Begins to follow the transactions of the cluster, which must have no tasks yet. keep_ms is the queue's time limit. */
struct ledger *ledger_new(struct cluster *cluster, int64_t keep_ms);
void ledger_free(struct ledger *ledger);
/* Declares that the job with the token retry continues the one with the token job. */
void ledger_add_retry(struct ledger *ledger, const char *job, const char *retry);
/* Checks B1 and B5; the others are checked at each transaction. There must have been a leader for some seconds. */
void ledger_check(struct ledger *ledger);
/* Returns the number of changes to the znode "queues" and everything below it. */
uint64_t ledger_count_writes(const struct ledger *ledger);
/* Returns the server memory of the whole tree. */
int64_t ledger_measure_tree(const struct cluster *cluster);
/* The same for a znode and all below it. */
int64_t ledger_measure_znode(const struct znode *znode);
