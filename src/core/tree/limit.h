/* SPDX-License-Identifier: Apache-2.0 */
/*
 * limit.h: the values of named limits that operators have set in limits/<name>. For a limit without such a znode, each
 * task's own value applies.
 */
#pragma once

#include "core/tree/tree.h"

void limit_start(struct tree *tree);
void limit_end(struct tree *tree);
void limit_notify(struct tree *tree, const struct node *node);
/*
 * Copies the limits that operators have set to round->limits, allocated in arena. Returns false if some are still being
 * read; no task may be assigned then.
 */
bool limit_fill_round(const struct tree *tree, struct round *round, struct arena *arena);
