/* SPDX-License-Identifier: Apache-2.0 */
/*
 * range.h: handles range znodes, which claim several tasks at once. The other rules see them as one claim per task.
 *
 * A range znode claims those of its tasks that have not ended: when a task ends, the worker checks the znode instead of
 * deleting it. The worker may also replace the znode with others, in which case the claims continue in those.
 */
#pragma once

#include "tests/audit/checker/step.h"

struct claim;

/*
 * Rewrites the step so that each change to a range znode becomes changes to single claims, as if each task had its own
 * claim znode. The step's new txn and nodes are valid until the next call.
 */
void range_expand(struct step *step);
/* Checks the range znodes after all changes are processed. txn and nodes are those from before range_expand(). */
void range_check(struct step *step, const struct txn *txn, const struct node *nodes);
/* Removes a claim from its range. If the range becomes empty, range_check() expects its znode to be deleted. */
void audit_range_remove_claim(struct audit *audit, struct claim *claim);
void range_forget_all(struct audit *audit);
void range_free(struct audit *audit);
