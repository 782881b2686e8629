/* SPDX-License-Identifier: Apache-2.0 */
/* migrate.h: tasks that are bound to one worker. */
#pragma once

#include "core/leader/rule.h"

struct migrate_rule {
	int64_t check_ms; /* the moves are checked again at this time at the latest */
};

/* Deletes the conditions of moves that are complete or impossible. */
void migrate_run(struct dispatcher *d);
/* For tree.call_back: orders the worker that has the task to return it, because the target has room now. */
void migrate_recall(struct tree *tree, struct task *task);
