/* SPDX-License-Identifier: Apache-2.0 */
/* repair_tree.h: recreates top-level znodes that were deleted by hand. */
#pragma once

#include "core/leader/rule.h"

#define STORES_WATCHED 8 /* instances share one backend, so some of them are enough */

struct repair_tree_rule {
	struct read *parts[TREE_PARTS]; /* existence watches; NULL for the root and the candidates znode */
	bool store_down;                /* a store has been set up, but no instance is announced */
	struct read *stores[STORES_WATCHED];
	char failing_store[WORKER_NAME_MAX + 1]; /* an instance that reports store_problem */
	char store_problem[REMARK_MAX + 1];      /* "" = none does */
};

void repair_tree_start(struct dispatcher *d);
void repair_tree_notify(struct dispatcher *d, const struct node *node);
void repair_tree_run(struct dispatcher *d);
