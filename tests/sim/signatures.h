/* SPDX-License-Identifier: Apache-2.0 */
/*
 * signatures.h: the invariants of signatures, checked for each transaction. In a queue that has a signing key:
 *
 * 1. Every task that a submitter or the leader writes has a valid signature.
 * 2. The copies that workers and the leader make in results and hook records remain valid.
 */
#ifndef ZKQ_SIM_SIGNATURES_H
#define ZKQ_SIM_SIGNATURES_H

#include "invariant.h"

/* tree already contains the changes of txn. */
void signatures_txn(struct invariant *invariant, const struct tree *tree, const char *root, const struct txn *txn);

#endif
