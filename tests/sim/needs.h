/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The resource requirements of tasks in random runs, and the check that no worker is oversubscribed. After each claim,
 * the requirements of all claims are summed from the tree alone; at each start, those of the tasks running on that
 * worker.
 */
#ifndef ZKQ_SIM_NEEDS_H
#define ZKQ_SIM_NEEDS_H

#include "core/model/node.h"
#include "core/util/rng.h"
#include "core/worker.h"
#include "tree.h"

#define NEEDS_GPUS 2  /* of each worker */
#define NEEDS_LIMIT 3 /* tasks that name "db", in the whole cluster */

/* What a worker says of itself: two GPUs; every other one is in zone eu, w1 first. Points to static data. */
void needs_worker(struct worker_conf *conf, const char *name);
/* Fields of a task, with a comma before each, that a worker of so many slots in zone eu can take. */
void needs_draw(struct rng *rng, int slots, char *text, size_t size);
/* Whether the claim that has just been made is one too many: NULL, or why, in a static buffer. */
const char *needs_exceeded(const char *root, const struct tree *tree, const struct node *claim, int slots);

/*
 * Whether every worker that has room for the one has it for the other, too: this asks for nothing but slots, and for no
 * more of them.
 */
bool needs_no_more(const char *root, const struct tree *tree, const struct node *other, const struct node *one);

/* What the tasks that run at one worker have, added up. */
struct needs_sum {
	int64_t slots, gpu[NEEDS_GPUS];
};
/* Adds one more. False when it has not got what it asked for, or the worker has given more than it has. */
bool needs_add(struct needs_sum *sum, const struct grant *grant, int slots);
/* Names of GPUs, "0,1", that live for ever; NULL when there are no such. */
const char *needs_gpus(const char *names);

#endif
