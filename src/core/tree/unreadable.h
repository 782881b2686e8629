/* SPDX-License-Identifier: Apache-2.0 */
/*
 * unreadable.h: parts of the tree that a client has no permission to read. No conclusion is drawn from their absence.
 *
 * The leader and an observer may have different access keys. The leader therefore publishes what it cannot read in its
 * candidate znode (KNOWN_UNREADABLE), and an observer uses that to explain why tasks wait. Where only the observer
 * lacks permission, it reports the reason as unknown.
 */
#pragma once

struct queue;
struct task;
struct tree;

/*
 * Returns a description of the part of the queue that this client has no permission to read, or NULL if there is none.
 */
const char *unreadable_part(const struct tree *tree, const struct queue *queue);
/*
 * If the leader has published that it cannot read the object called name (as in rec_leader_fact.of), returns its
 * description of the problem; otherwise NULL.
 */
const char *unreadable_reported(const struct tree *tree, const char *name);
/* Like unreadable_reported(), for the whole tree or the task's queue, segment or id, whichever is reported. */
const char *unreadable_of_task(const struct tree *tree, const struct task *task);
