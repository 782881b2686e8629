/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checks that an observer of the tree gives the same reason for each task as the leader. An observer (core/observer.h)
 * reads and evaluates the newest state; then the leader runs one more round and is queried too. No virtual time passes,
 * so nothing changes between the two.
 */
#ifndef ZKQ_SIM_TRUTH_H
#define ZKQ_SIM_TRUTH_H

#include <stdbool.h>

#include "core/model/node.h"
#include "core/placement/reason.h"

struct cluster;
struct dispatcher;
struct observer;

/* What core/tree/sharing.h reports about a task and its queue. */
struct said_sharing {
	char text[160];
	int64_t since_ms; /* of its reservation */
};

/* Why a task does not run. */
struct said {
	char queue[QUEUE_NAME_MAX + 1];
	uint32_t seg;
	char token[TOKEN_MAX + 1];
	/* REASON_UNKNOWN: cannot tell. part: an observer that reads the first segment of each queue only */
	enum reason observer, part, leader;
	struct said_sharing observer_sharing, leader_sharing; /* only from truth_look_sharing() */
};

struct truth {
	struct said *list; /* all tasks that have not ended, as the observer has read them */
	int count, room;
	bool led;         /* the leader has run a round; else it knows nothing of tasks that wait for a worker */
	bool misled;      /* it knows what the tree does not show, such as a task that a person has deleted */
	bool lost_spread; /* a lost worker has a task with a spread: only a leader may remember where that worker is */
	bool in_trial;    /* the leader lets some tasks onto a worker on which they keep failing, as only it knows */
	bool sharing;     /* the shares and reservations are asked for too */
	struct observer *observer; /* while it is asked: */
	bool whole;                /* ... for observer, else for part */
};

/* False when an observer says that the tree cannot be judged. */
bool truth_look(struct cluster *cluster, struct truth *truth);
bool truth_look_sharing(struct cluster *cluster, struct truth *truth);
void truth_free(struct truth *truth);
/* Of the task with that name in traces, "t2"; NULL = there is none. */
const struct said *truth_of(const struct cluster *cluster, const struct truth *truth, const char *name);
/*
 * What they do not agree in, for people, until the next call; NULL = nothing. Who has read a part may say that he does
 * not know, or that a slot must become free where more urgent tasks wait, too.
 */
const char *truth_differs(const struct cluster *cluster, const struct truth *truth);

/* ---- truth_ask.c: what is in core/tree ---- */

void truth_ask_observer(void *truth); /* for observer_judge() */
/* Before and after the step in which it runs a round. */
void truth_ask_leader(struct truth *truth, struct dispatcher *d);
void truth_asked_leader(struct truth *truth, struct dispatcher *d);
/*
 * Whether it has read all that it wants to read, and has nothing to assign. Nor are tasks being stopped for another
 * one: for which one does not stand in the tree.
 */
bool truth_is_idle(const struct dispatcher *d);

#endif
