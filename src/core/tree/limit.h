/* SPDX-License-Identifier: Apache-2.0 */
/* limit.h: the named limits that somebody has set: limits/<name>. A limit without a znode is as each task says. */
#pragma once

#include "core/tree/tree.h"

void limit_start(struct tree *tree);
void limit_end(struct tree *tree);
void limit_notify(struct tree *tree, const struct node *node);
/* Fills round->limits, in arena. Returns false while some are still to be read: nothing is placed then. */
bool limit_fill_round(const struct tree *tree, struct round *round, struct arena *arena);
