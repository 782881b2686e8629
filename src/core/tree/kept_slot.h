/* SPDX-License-Identifier: Apache-2.0 */
/*
 * kept_slot.h: keeps the capacity of an ended task for its successor, such as the next stage of its pipeline.
 *
 * The leader learns that a task has ended one or two round trips before it knows whether the successor may start. A
 * waiting task of lower priority, or of a queue with a larger share, would take the slot in between. The successor
 * would then wait for another task to end. The slots and resources of the ended task therefore count as taken until its
 * successors have been evaluated. The priorities and shares then decide who gets them.
 *
 * Nothing is stored in ZooKeeper, so an observer or a new leader keeps no slots.
 */
#pragma once

/* The longest time for which a slot is kept. The owner of a queue can keep a dependency from being resolved. */
#define KEPT_SLOT_MAX_MS 1000

struct claim;
struct place_worker;
struct tree;

/*
 * Keeps the capacity of a claim whose task has ended, if the task has a successor that could lose the capacity. Call it
 * before the claim is freed.
 */
void kept_slot_add(struct tree *tree, const struct claim *claim);
/* Frees the kept slots that are no longer needed. Call it in each step, after the jobs have been evaluated. */
void kept_slot_run(struct tree *tree);
/* Frees the kept slots of a worker that is about to be freed. */
void kept_slot_forget_worker(struct tree *tree, const struct place_worker *worker);
/* Add the kept slots to the load of their workers before a placement round, and remove them afterwards. */
void kept_slot_book(const struct tree *tree);
void kept_slot_unbook(const struct tree *tree);
