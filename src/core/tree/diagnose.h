/* SPDX-License-Identifier: Apache-2.0 */
/*
 * diagnose.h: the rules for the problems (core/model/problem.h) that the tree shows. They change nothing and need no
 * placement round, so the leader may call them between two steps. The problems point into the tree.
 */
#pragma once

#include "core/model/problem.h"

struct queue;
struct tree;

/* Adds the problems of the leader and of the workers. */
void diagnose_daemons(struct problem_list *list, const struct tree *tree);
/* Adds the problems of a queue and of all of its live tasks. */
void diagnose_queue(struct problem_list *list, const struct tree *tree, const struct queue *queue);
