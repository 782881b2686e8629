/* SPDX-License-Identifier: Apache-2.0 */
/*
 * match.h: which waiting task would go to which worker now: a round (core/placement/round.h) over what the tree knows.
 *
 * What comes out are claims in the phase SENDING, in worker.picked. A leader writes them (leader/assign.c); who only
 * observes wanted to know which there would be (observer.h). So both go by the same rules.
 */
#pragma once

#include "core/tree/tree.h"

struct claim;
struct queue;
struct rng;
struct task;
struct worker;

/* Returns false while something that a round needs is still being read. */
bool match_prepare(struct tree *tree);
/*
 * Runs a round, after match_prepare() in the same step. most: tasks to assign; 0 = any number, < 0 = none but those
 * that are for one worker. Returns how many were. round_unbook() must follow.
 */
int match_run(struct tree *tree, struct rng *rng, int most);

/* Whether tasks of the queue may be assigned, apart from its pause. */
bool match_queue_open(const struct queue *queue);
/* The number of claims of the class that a worker has. place must be that of a struct worker; context is unused. */
int match_count(void *context, const struct round_class *class, const struct place_worker *place);
/* What stands against giving it tasks now, in worker.place. Between rounds that is out of date. */
void match_inspect(struct tree *tree, struct worker *worker);
/* The worker of that name that can be given tasks, or NULL. */
struct worker *match_worker(const struct tree *tree, const char *name);
/*
 * Compares tasks by queue and then by arrival, like strcmp(). This is the order within a class and priority, and among
 * the tasks that are to move to one worker.
 */
int match_order(const struct task *x, const struct task *y);
