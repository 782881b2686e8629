/* SPDX-License-Identifier: Apache-2.0 */
/*
 * size.h: estimates the size of znodes that are known only by name, by reading the stat of a sample.
 */
#pragma once

#include "core/tree/tree.h"

/*
 * Reads the size of a task, inbox task or batch znode if it is selected as a sample. Batches are always selected, and
 * so is any znode if first is set; of the others, a pseudo-random fraction is.
 */
void size_sample(struct tree *tree, struct queue *queue, const struct node *node, bool first);
