/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hooks.h: the invariants of hooks, checked for each transaction.
 *
 * 1. The transaction that ends a task creates its hook record if one of the task's own hooks fires. It creates none
 *    for a task that is skipped, cancelled without a failed member, or a notification.
 * 2. Events are conserved: whatever the deleted records ask for, the same transaction creates as tasks or digests.
 *    Commands and targets without a valid signature do not count, so they must create nothing. A job counts once, and
 *    an event about a schedule or service may give way to a newer one.
 * 3. The last message is true: a target never has two different events about a schedule in tasks at once, and the last
 *    one that it gets is no recovery while the schedule has a problem.
 * 4. A failure after a change of its schedule is reported.
 */
#ifndef ZKQ_SIM_HOOKS_H
#define ZKQ_SIM_HOOKS_H

#include "invariant.h"

/* tree already contains the changes of txn. */
void hooks_txn(struct invariant *invariant, const struct tree *tree, const char *root, const struct txn *txn);
/* How many events the standard input of a hook task reports, including the omitted ones. */
int64_t hooks_count_events(const char *input);

#endif
