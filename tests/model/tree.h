/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tree.h: ZooKeeper's part of the model. A transaction is one step, so a tree function changes the tree at once.
 */
#ifndef ZKQ_TESTS_MODEL_PROTOCOL_TREE_H
#define ZKQ_TESTS_MODEL_PROTOCOL_TREE_H

#include "setup.h"
#include "state.h"

/* The world at its beginning: an open segment, two registered workers, two candidates. */
void tree_init(struct state *state);

/* ---- segments ---- */
static inline bool
tree_segment_exists(enum segment s)
{
	return s == SEGMENT_OPEN || s == SEGMENT_CLOSED;
}
/* The highest segment that exists; -1: none. */
int tree_tail(const struct state *state);

/* ---- assignment znodes: one for each incarnation of a worker ---- */
static inline int
tree_assignment(int worker, int incarnation)
{
	return worker * setup.incarnations + incarnation - 1;
}
static inline int
tree_worker(int assignment)
{
	return assignment / setup.incarnations;
}
static inline int
tree_incarnation(int assignment)
{
	return assignment % setup.incarnations + 1;
}
static inline bool
tree_has(const struct state *s, int assignment, int flags)
{
	return s->assignment[assignment].flags & flags;
}
/* The incarnation of the worker that has a live-<r>; 0: none. */
int tree_registered(const struct state *state, int worker);

/* ---- reports ---- */
bool tree_resolved(const struct state *state, int assignment, int n);
bool tree_returned(const struct state *state, int assignment, int n);
void tree_resolve(struct state *state, int assignment, int n, bool returned);
/* The highest number that the report knows. */
int tree_highest_resolved(const struct state *state, int assignment);

/* ---- claims ---- */
static inline struct claim
claim_of(int assignment, int n)
{
	return (struct claim){ (uint8_t)(assignment + 1), (uint8_t)n };
}
static inline int
claim_assignment(struct claim c)
{
	return c.assignment - 1;
}
static inline bool
claim_same(struct claim a, struct claim b)
{
	return a.assignment == b.assignment && a.n == b.n;
}
static inline bool
claim_in(struct claim c, int assignment)
{
	return c.assignment == assignment + 1;
}
/* Deletes the claim and the orders about it. */
void tree_unclaim(struct state *state, int task);
/* Its znode has the name that this one has. */
static inline bool
tree_named(const struct state *s, int task, bool name)
{
	return (s->task[task].change & CHANGE_NAME) == name;
}
/* Whether the task exists by the name that its claim gives. */
static inline bool
tree_claimed_task_exists(const struct state *s, int task)
{
	return s->task[task].place == PLACE_TASKS && tree_named(s, task, s->task[task].change & CHANGE_CLAIM);
}
/* Writes the run of its claim into the retry record; before the claim goes. */
void tree_record_run(struct state *state, int task, bool delays);

#endif
