/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hook.h: checks rule I26. A hook record is created in the same transaction as the result that triggers it, and deleted
 * in the transaction that creates its tasks. Each function checks one change of the current transaction.
 */
#pragma once

#include "tests/audit/checker/step.h"

void hook_record_changed(struct step *step, const struct change *change, const struct node *node);
void hook_result_changed(struct step *step, const struct change *change, const struct node *node);
void hook_task_changed(struct step *step, const struct change *change, const struct node *node);
