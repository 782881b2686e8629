/* SPDX-License-Identifier: Apache-2.0 */
/*
 * awaited_lookup.h: finds the current state of tasks that others depend on (awaited.h).
 */
#pragma once

#include "core/tree/tree.h"

/* Looks up the tasks in phase AWAITED_NEW. Call it at the end of each step. */
void awaited_lookup_run(struct tree *tree);
