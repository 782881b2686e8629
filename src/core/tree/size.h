/* SPDX-License-Identifier: Apache-2.0 */
/*
 * size.h: estimates the size of znodes that are known only by name, by reading the stat of a sample.
 */
#pragma once

#include "core/tree/tree.h"

/* Offers a task, inbox task or batch for sampling. Batches are always sampled, and so is a task if first is set. */
void size_sample(struct tree *tree, struct queue *queue, const struct node *node, bool first);
