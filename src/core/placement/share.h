/* SPDX-License-Identifier: Apache-2.0 */
/*
 * share.h: decides which queue gets the next task of a priority.
 *
 * Queues a and b have equal weights and a backlog each, and share one worker of 8 slots. If a holds 5 slots and b holds
 * 2, the free slot goes to b. Only what a queue holds now counts, so long tasks bring no advantage, and a new leader
 * computes the same shares as the old one.
 *
 *   - The share of a queue is the largest fraction that it holds of the slots or of any resource, divided by its weight
 *     (dominant resource fairness; Ghodsi et al., 2011). The queue with the smallest share goes first.
 *   - Only contested workers count. A worker is contested if tasks of several queues wait for it. A queue thus loses
 *     nothing by having workers of its own.
 *   - Likewise, a resource counts only if several queues wait for it. Otherwise it would stay idle for no benefit.
 *   - Services do not count, because they never give their slots back.
 *   - Queues with equal shares take turns by weight. So do all queues while the rate limit rather than the capacity
 *     keeps tasks waiting.
 *
 * Prefetching needs care, because a prefetched task has a claim but no slot. If those claims counted, a queue of long
 * tasks would get as many claims as a queue of short tasks, and would soon have every slot. The leader therefore notes
 * which classes have short tasks, and deducts the prefetched claims from their queues.
 *
 * The state is in struct share and struct contest (round.h). Slots are in thousandths.
 */
#pragma once

#include "core/placement/round.h"

/*
 * Lists the classes that compete for workers: they have waiting tasks, and neither the state of their queue nor a limit
 * holds these back. Sets round_class.competes, contest.least_slots, and the lists of classes and queues.
 * Call round_count_limits() first.
 */
void share_find_competing(struct round *round);
/*
 * Returns a competing class of the queue that matches the worker and has tasks at this priority or above, or NULL. If
 * small is set, only classes that may be prefetched count.
 */
struct round_class *share_find_waiting(const struct round_queue *queue, const struct place_worker *worker, int priority,
    bool small);
/* Returns the highest priority at which a competing class waits for the worker, or -1. It is cached for the round. */
int share_find_top_priority(const struct round *round, struct place_worker *worker);
/*
 * Returns whether competing classes of two queues match the worker, and if so, stores them in rivals. The worker is
 * then contested, if it is available.
 */
bool share_find_rivals(const struct round *round, const struct place_worker *worker, struct round_class *rivals[2]);
/* Returns those of the resources that competing classes of several queues need. */
struct amounts share_select_contested(const struct round *round, const struct amounts *resources);

/* Computes the shares. A round calls this before it reserves workers or assigns tasks. */
void share_update(struct round *round);
/* Returns the share of the queue as of the last share_update() and share_charge(): from 0 to 1 / weight. */
double share_of(const struct round *round, const struct round_queue *queue);
/* Returns the share that the queue of the class would have with one more of its tasks on a contested worker. */
double share_with_task(const struct round *round, const struct round_class *class);
/* Returns whether queue "one" gets a task before queue "other". Neither does if they are equal in every respect. */
bool share_precedes(const struct round *round, const struct round_queue *one, const struct round_queue *other);
/* Counts a task of the class on the worker until the next share_update(), without using up a turn. */
void share_add_task(struct round *round, const struct round_class *class, const struct place_worker *worker);
/* Adds a task of the class to the share of its queue. Call it just before the task is assigned to the worker. */
void share_charge(struct round *round, const struct round_class *class, const struct place_worker *worker);
/* Ends a round. cut_short means that the round has assigned as many tasks as the rate limit allows. */
void share_end_round(struct round *round, bool cut_short);
/* Notes that a task of the class has ended after about run_ms. */
void share_note_run_time(struct round_class *class, int64_t run_ms);
