/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sharing.h: reports how the queues share the workers, and which workers are reserved, for zkq explain, zkq queue list,
 * the metrics and the diagnosis. core/placement/share.h and core/placement/reservation.h have the rules.
 *
 * The functions work on the tree of a leader and on that of an observer, and need no placement round. The shares follow
 * from the claims and the waiting tasks of all queues. The leader publishes them for observers that may not read every
 * queue. It also publishes the reservations, at most once a second. The other results cover only the queues that were
 * read. Pointers are valid until the tree changes.
 */
#pragma once

#include "core/tree/tree.h"

struct queue;
struct task;
struct worker;

/*
 * The share of the cluster that a queue's tasks use. Slots are counted in thousandths. Prefetched tasks and tasks on
 * lost workers are left out.
 */
struct queue_share {
	int64_t slots;         /* taken by its tasks on all workers */
	int64_t service_slots; /* the part of slots that its services take */
	/* The queue has tasks on contested workers, or waits for one. Otherwise the remaining members are 0. */
	bool contested;
	/*
	 * The largest fraction, from 0 to 1, that it holds of the slots or of any resource of the contested workers.
	 * Services are left out of both what it holds and what the workers have.
	 */
	double held;
	const char *resource; /* the resource that "held" refers to, such as "gpu"; NULL = the slots */
	/*
	 * The share that is due to the queue: its weight, divided by the sum of the weights of all contested queues.
	 * The queue can hold more than this if other queues need less.
	 */
	double due;
};

/*
 * Computes the shares, for sharing_of_queue() and sharing_find_rival(). This visits all running tasks, so call it once
 * for each request, and not for each queue or task.
 */
void sharing_update(struct tree *tree);
/* Stores the shares of at most "room" contested queues, as of the last sharing_update(), and returns their number. */
int sharing_export(const struct tree *tree, struct rec_share *shares, int room);
/*
 * Replaces the fractions from sharing_update() with those that the leader has published. An observer calls this if it
 * may not read some queues, because they may compete too. A queue that the leader has not listed is not contested.
 */
void sharing_follow_leader(struct tree *tree);
/* Returns the queue's share as of the last sharing_update(). */
struct queue_share sharing_of_queue(const struct queue *queue);
/*
 * Returns a queue that goes before the task because it holds less for its weight, or NULL if the task does not wait for
 * its queue's share. It does so if such a queue waits, at the task's priority or above, for every worker that the task
 * could use. The result is the one with the smallest share. A queue that cannot be read is taken to wait for all
 * workers that serve it. Call sharing_update() first.
 */
const struct queue *sharing_find_rival(const struct tree *tree, const struct task *task);

struct reservation_view {
	const struct task *task; /* the waiting task for which the worker is reserved */
	bool preempting;         /* tasks on the worker are being preempted for it */
	bool keeps_places;       /* a place in each of its limits is kept for it too */
	/*
	 * Since when this worker is reserved for this task, in ms since 1970 on the servers' clock. A new leader begins
	 * anew. 0 = the leader's record has no valid time.
	 */
	int64_t since_ms;
	/* The task that the worker has had longest among those that hold what "task" lacks; NULL = it lacks nothing. */
	const struct task *blocker;
	int64_t idle_slots; /* the free slots of the worker, in thousandths, up to the number that "task" needs */
};

/* Returns whether the worker is reserved for a task that still waits, and if so, fills *view. */
bool sharing_find_reservation(const struct tree *tree, const struct worker *worker, struct reservation_view *view);
/* Returns the worker that is reserved for the task, or NULL. */
const struct worker *sharing_find_reserved_worker(const struct tree *tree, const struct task *task);
/* Makes the round follow the published reservations. They depend on earlier rounds, so they cannot be recomputed. */
void sharing_copy_reservations(const struct tree *tree, struct round *round);

struct place_keepers {
	const struct task *tasks[RESERVED_MAX];
	int count;
	bool have_last_place; /* the limit has free places, but all of them are kept */
};

/* Returns the tasks whose reservations keep a place from the task in one of its limits (see QUEUE_LIMIT). */
struct place_keepers sharing_find_keepers(const struct tree *tree, const struct task *task, int limit);
/*
 * Returns a text in arena, such as "the limit db", if the worker's reservation keeps a place in that limit from a task
 * that could otherwise start. Returns NULL if it does not. Call sharing_update() first.
 */
const char *sharing_describe_withheld_limit(struct arena *arena, const struct tree *tree, const struct worker *worker);

/*
 * Returns a service in the way of a task that can never start beside the services, or NULL. That is a ready task which
 * matches some available workers (or the one to which it is pinned), but has room on none of them even after all other
 * tasks have ended. Services that would be preempted for the task are not in its way. No worker is reserved for such a
 * task. The result is the same for all tasks of a line and priority, so ask only about the first.
 */
const struct task *sharing_find_blocking_service(const struct tree *tree, const struct task *task);
