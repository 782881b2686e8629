/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hook.h: rule I26. A hook record is created with the result that fires it, and deleted with the creation of its tasks.
 * Each function judges one change of the current transaction.
 */
#pragma once

#include "tools/audit/step.h"

void hook_record_changed(struct step *step, const struct change *change, const struct node *node);
/* node is a result or a dead letter. */
void hook_result_changed(struct step *step, const struct change *change, const struct node *node);
void hook_task_changed(struct step *step, const struct change *change, const struct node *node);
