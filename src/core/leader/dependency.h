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
