/* SPDX-License-Identifier: Apache-2.0 */
/*
 * observer.h: the step function of read-only clients, such as zkq explain and zkq status.
 *
 * An observer reads the tree into the same structs as a leader (tree/tree.h), but only once and without watches. It
 * then runs the leader's next placement round without writing any claims, which shows which tasks start next and why
 * each of the others waits.
 *
 * A queue is read either completely or only up to its first segments. In the second case, tasks that could start get
 * REASON_UNKNOWN, because unread tasks may precede them. All other reasons are the same as for a complete read, except
 * that REASON_PRIORITY may appear as REASON_NO_SLOT or another reason that means that all slots are taken.
 */
#pragma once

#include "core/model/plan.h"
#include "core/placement/reason.h"

struct observer;
struct task;
struct tree;

struct observer_conf {
	int reads_max;    /* maximum number of requests in flight, which bounds the load on ZooKeeper */
	bool no_queues;   /* read only the workers, their claims (assigned tasks) and the classes of those tasks */
	int segments_max; /* number of leading segments to read in each queue; 0 = all */
	/* Returns whether to read a segment that is beyond the first segments_max; NULL = read none of those. */
	bool (*wants)(const void *context, const char *queue, uint32_t seg);
	const void *context;
};

struct observer *observer_new(const struct observer_conf *conf);
void observer_free(struct observer *observer);
/*
 * Handles one event; the first must be EV_CONNECTED. All effects are read requests (FX_REQUEST). A read that gets an
 * inconclusive reply, such as RC_UNKNOWN, is retried.
 */
void observer_step(struct observer *observer, const struct core_event *event, struct plan *plan);
/* Returns whether everything that is readable has been read. */
bool observer_done(const struct observer *observer);
/*
 * Simulates the leader's next placement round, in which waiting tasks are matched with workers. Then calls ask(), which
 * may call observer_reason(), and finally undoes the round. Call this only after observer_done() has returned true.
 */
void observer_evaluate(struct observer *observer, void (*ask)(void *context), void *context);

enum observed {
	OBSERVED_OK,
	OBSERVED_NO_TREE, /* the tree does not exist */
	OBSERVED_DENIED,  /* permission to read an essential part of the tree was denied */
	OBSERVED_CHANGED, /* a queue was deleted and recreated during the read; retry with a new observer */
};
enum observed observer_result(const struct observer *observer);
/*
 * Returns the tree that was read, which the observer owns. After observer_evaluate(), the limits and reservations are
 * those of the evaluated round, and the shares of the queues are known (tree/sharing.h).
 */
struct tree *observer_tree(struct observer *observer);
/* Returns why the task waits. May be called only from the ask() callback of observer_evaluate(). */
enum reason observer_reason(struct observer *observer, const struct task *task);
