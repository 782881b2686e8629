/* SPDX-License-Identifier: Apache-2.0 */
/*
 * dependency.h: lets tasks start, or ends them as skipped, when the tasks that they depend on have ended.
 */
#pragma once

#include "core/leader/rule.h"

struct dependency_rule {
	int pending; /* the number of pending transactions */
};

void dependency_run(struct dispatcher *d);
/* Returns the id of a dependency that the task can no longer meet, or NULL. The tree owns the string. */
const char *dependency_find_unmet(const struct task *task);
