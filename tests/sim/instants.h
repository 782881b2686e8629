/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checks that each scheduled run is handled exactly once. The cursor passes every scheduled time, never moves back and
 * never moves early, and the transaction that counts a run as made also creates its task. The schedules have the form
 * "@every 10s", so that this checker can count the runs independently. It also checks R7 of "Runs" in
 * src/PROTOCOL.md.
 */
#ifndef ZKQ_SIM_INSTANTS_H
#define ZKQ_SIM_INSTANTS_H

#include "ensemble.h"
#include "invariant.h"

/* After each transaction. jumped: the servers' clock was set at least once. */
void instants_txn(struct invariant *invariant, const struct tree *tree, const char *root, const struct txn *txn,
    bool jumped);
/*
 * How many schedules there are in the queue "default"; how many of their instants are not settled after five seconds,
 * at most 1,000 of each.
 */
int instants_schedules(const struct tree *tree, const char *root, int64_t now_ms, int *overdue);
/* What the cursor of a schedule there says; all zero when there is none. Lives until the next call. */
struct rec_cursor instants_cursor(const struct tree *tree, const char *root, const char *name);

#endif
