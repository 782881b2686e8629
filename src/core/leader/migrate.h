/* SPDX-License-Identifier: Apache-2.0 */
/*
 * migrate.h: migrates tasks to the worker that a user has named.
 */
#pragma once

#include "core/leader/rule.h"

struct migrate_rule {
	int64_t check_ms; /* the migrations are checked again at this time at the latest */
};

/* Deletes the condition znodes of migrations that are complete or impossible. */
void migrate_run(struct dispatcher *d);
/*
 * The callback for tree.recall: orders the worker that has the task to return it, because the target worker of its
 * migration has room now.
 */
void migrate_recall(struct tree *tree, struct task *task);
