/* SPDX-License-Identifier: Apache-2.0 */
/*
 * budget_record.h: tree.budget, the copy of the memory budget that a leader has published in the data of queues/. It
 * is read only once, because only the leader changes it.
 */
#pragma once

#include "core/tree/tree.h"

/* Starts the read. A record that is missing or unreadable counts as one of zeros. */
void budget_record_start(struct tree *tree);
/* Replaces tree.budget by a deep copy of record, which must not be tree.budget itself. Updates queue.halt. */
void budget_record_set(struct tree *tree, const struct rec_budget *record);
/* Returns whether the record shows the named queue under back pressure. */
bool budget_record_throttles(const struct tree *tree, const char *queue);
