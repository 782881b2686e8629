/* SPDX-License-Identifier: Apache-2.0 */
/*
 * claim.h: checks claims, which assign a task to a worker.
 *
 * I4: a task has at most one claim, and only while the task is in tasks. The leader creates the claim, with a check
 * that the worker is live. A claim has a new number and the next attempt number, and is never created for a task that
 * is delayed or has an unmet condition.
 *
 * I9: an at-most-once task is not assigned again after it was marked as started.
 *
 * I10: fencing tokens only increase.
 *
 * I11: a claim is revoked only when lost_after has passed since its worker's session ended, and with a check of the
 * worker's report.
 */
#pragma once

#include "tests/audit/checker/step.h"

void claim_changed(struct step *step, const struct change *change, const struct node *node);
/* Checks a change to a retry record, which lists the earlier attempts of a task. */
void claim_retry(struct step *step, const struct change *change, const struct node *node);
/* claim_check() runs after each transaction for every task that it touched; claim_end() runs at the end of the log. */
void claim_check(struct step *step, struct task *task);
void claim_end(struct audit *audit);
/* Frees all claims of the task. */
void claim_forget(struct audit *audit, struct task *task);
