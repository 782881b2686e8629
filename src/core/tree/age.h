/* SPDX-License-Identifier: Apache-2.0 */
/*
 * age.h: finds out how long tasks had been waiting before the tree was read.
 */
#pragma once

#include "core/tree/tree.h"

/*
 * Reads the creation times of tasks that may have waited long enough to have worker capacity reserved for them. Call it
 * at the end of each step.
 */
void age_run(struct tree *tree);
