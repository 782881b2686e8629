/* SPDX-License-Identifier: Apache-2.0 */
/* repair_tree.h: recreates top-level znodes that were deleted by hand. */
#pragma once

#include "core/leader/rule.h"

struct repair_tree_rule {
	struct read *parts[TREE_PARTS]; /* existence watches; NULL for the root and the candidates znode */
	bool store_down;                /* a store has been set up, but no instance is announced */
};

void repair_tree_start(struct dispatcher *d);
void repair_tree_notify(struct dispatcher *d, const struct node *node);
void repair_tree_run(struct dispatcher *d);
