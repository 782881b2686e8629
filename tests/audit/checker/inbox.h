/* SPDX-License-Identifier: Apache-2.0 */
/*
 * inbox.h: checks inbox tasks, which are submitted by plain ZooKeeper clients without libzkq.
 *
 * I3: an inbox task leaves the inbox only by becoming a task or a result.
 */
#pragma once

#include "tests/audit/checker/step.h"

/* Checks a change to an inbox task, or to the entry in moved that records what it became. */
void inbox_changed(struct step *step, const struct change *change, const struct node *node);
void audit_inbox_end(struct audit *audit);
void inbox_forget_all(struct audit *audit);
