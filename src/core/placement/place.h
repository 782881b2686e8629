/* SPDX-License-Identifier: Apache-2.0 */
/*
 * place.h: whether a task of some class may go to some worker now, and if not, why. Pure functions: the leader, explain
 * and simulate call the same ones. Slots are counted in thousandths (core/placement/resources.h).
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/limits.h"
#include "core/model/record.h"
#include "core/placement/policy.h"
#include "core/placement/where.h"

/* Why a worker gets none (more); the first that holds. */
enum refusal {
	REFUSAL_NONE,
	REFUSAL_QUEUE,     /* NoMatch(queue): does not serve the queue */
	REFUSAL_NOT_ON,    /* NoMatch(not-on): the task is to keep away from it */
	REFUSAL_WHERE,     /* NoMatch(where): what it says of itself is not what the task wants */
	REFUSAL_FEATURE,   /* NoMatch(feature): has no image-command, or lacks a secret, for the queue */
	REFUSAL_TOO_SMALL, /* NoMatch(cpus), NoMatch(gpu): has less in all than one task takes */
	REFUSAL_LOST,      /* WorkerLost: its session is gone, it may come back */
	REFUSAL_DRAINING,  /* Draining */
	REFUSAL_UNFIT,     /* Unfit: it refuses work itself */
	REFUSAL_FAILING,   /* Failing: tasks like it keep failing there, and others may do better */
	REFUSAL_SPREAD,    /* Spread: enough tasks of the class are there, or at its neighbours */
	REFUSAL_SUSPECT,   /* NoFreeSlot: a suspect wants a worker that has no other task */
	REFUSAL_RESOURCE,  /* NoResource(gpu): it has been taken by others */
	REFUSAL_NO_SLOT,   /* NoSlot: all slots and what it may hold ahead are taken */
	REFUSAL_ALONE,     /* Alone: there is room, but the worker has a suspect, or is kept free for one */
	REFUSAL_RESERVED,  /* Reserved: what it has left is kept free for a task that has waited for long */
	REFUSALS
};

/* "NoSlot", "NoMatch" ...; what it is about, "gpu", stands beside it: place_refusal(). */
const char *refusal_word(enum refusal refusal);

/* What all tasks of a class have in common. */
struct place_class {
	const char *queue;
	struct placing placing;
	struct where where; /* of placing.where */
	int tries;          /* so many may go to workers that are barred from it */
};

/* Tasks that are interchangeable. */
struct place_kind {
	const struct place_class *class;
	int priority;
	bool suspect; /* one per worker, beside nothing else: a loss must be its own doing */
};

struct place_worker {
	struct policy_worker load; /* the first member; free: what its claims do not take, may be < 0 */
	int64_t ahead;             /* slots' worth of unstarted claims that it wants beyond its own */
	int64_t bridge;            /* ... and what it may have beyond that, of one class: leader/prefetch.c */
	const struct place_class *bridge_of;
	int bridge_priority;
	int64_t keeps; /* ... and what of that is not called back */
	int claims;
	bool alone; /* has a suspect */
	bool draining, lost, unfit;
	bool closed; /* cannot be sent more right now */
	/* for one task: of others at or below reserved_priority it gets none when that is a suspect, */
	bool reserved, reserved_suspect;
	int reserved_priority;
	const struct streak *streaks; /* as its report tells */
	int streak_count;
	const struct place_class *barred[STREAKS_MAX]; /* classes that others are to take: place_bar() */
	int barred_count;
	const void *reserved_for;       /* ... else what a task of this class leaves; compared only, never followed */
	struct need reserved_need;      /* what that one takes, or a part of it */
	int64_t held[PRIORITY_MAX + 1]; /* slots that its claims of each priority take */
	const char (*queues)[QUEUE_NAME_MAX + 1];
	int queue_count;
	const struct labels *labels;    /* labels_of() */
	const char *features;           /* as in its record; may be NULL */
	const struct amounts *all;      /* its resources */
	struct amounts taken;           /* by its claims */
	struct fractions fractions;     /* ... of these: of single things */
	int of_class;                   /* scratch of placements with a spread: tasks of the class with it, */
	int beside;                     /* ... and with all whose label has the same value: */
	struct place_worker *neighbour; /* a ring of them */
	struct place_worker *other;     /* ... and of the next ring, while they are formed */
};

/* Fills where from placing.where; false when it is no expression (the class is invalid). */
bool place_class_init(struct place_class *class, const char *queue, const struct placing *placing);
/*
 * Tasks that need no more than a slot and nothing else may wait at a worker for their turn: many of them run in a
 * second.
 */
bool place_may_wait(const struct place_class *class);
/*
 * What of its slots a worker may still be given at one priority; may be < 0. Lower ones that may be running count,
 * those behind them do not: the worker gives them back. waiting: what it wants ahead counts, too.
 */
int64_t place_room(const struct place_worker *worker, int priority, bool waiting);
/*
 * Whether the worker can ever take one, whatever else it has: its record and the class decide. what, if not NULL, says
 * what the refusal is about, or NULL; it lives as long as the class.
 */
enum refusal place_match(const struct place_class *class, const struct place_worker *worker, const char **what);
/*
 * Whether queue, not-on, where and features of its tasks permit this worker: all that is left to ask when place_now()
 * refuses nothing. For REFUSAL_FEATURE, *what is the rest of placing.features from the first missing one.
 */
enum refusal place_allowed(const struct place_class *class, const struct place_worker *worker, const char **what);
/*
 * Whether it can take one more now. idle: only if that would start at once. of_class and beside are looked at when the
 * class has a spread.
 */
enum refusal place_refusal(const struct place_kind *kind, const struct place_worker *worker, bool idle,
    const char **what);
/* The same of one that would have taken it a moment ago: only what a task that was given to it since can change. */
enum refusal place_now(const struct place_kind *kind, const struct place_worker *worker, bool idle, const char **what);
/* Whether it has enough free slots for one more, whatever else stands against that. */
bool place_fits(const struct place_class *class, const struct place_worker *worker);
/* What is missing there for one more but slots; NULL = nothing. */
const char *place_misses(const struct place_class *class, const struct place_worker *worker);
/*
 * A worker on which all tasks of a class fail gets no more of them while another one could do better: one that
 * has room for such a task, or has some, or did one well, and whose report does not say that they fail there, too.
 * Where they fail everywhere, no worker is barred.
 *
 * hash: of the class. busy: workers without room count as others, too, unless two workers fail that are barred from
 * nothing; to be asked after all classes have been looked at without. of_class must be set, and barred_count be 0 when
 * the first class is looked at.
 */
enum bar {
	BAR_NONE,
	BAR_GUESSED, /* none of the others has tried one */
	BAR_PROVED
};
enum bar place_bar(const struct place_class *class, uint64_t hash, struct place_worker *const *workers, int count,
    const struct place_worker *well, bool busy);
/* What its report says of the class, or NULL. */
const struct streak *place_streak(const struct place_worker *worker, const struct place_class *class, uint64_t hash);
bool place_barred(const struct place_worker *worker, const struct place_class *class);
/* Sets beside of each worker from of_class. */
void place_spread(const struct place_class *class, struct place_worker *const *workers, int count);
/* The same after one more was given to a worker of these; nothing else may have changed since. */
void place_spread_one(struct place_worker *worker);
/* A task of the class is with the worker now, or no longer. */
void place_take(struct place_worker *worker, const struct place_class *class, int priority);
void place_release(struct place_worker *worker, const struct place_class *class, int priority);
