/* SPDX-License-Identifier: Apache-2.0 */
/*
 * round.h: a round of the leader: which waiting tasks go to which workers now. Pure: it knows no znode and no clock, so
 * that "zkq simulate" runs the same code on invented work. The caller owns everything here and embeds it in what it
 * keeps of a queue, a class and a worker; a round costs by queue, class and worker, and by task that is assigned, never
 * by task that waits.
 *
 *	priority	the highest first, among what fits somewhere; what fits nowhere keeps nobody waiting
 *	queues		share by weight: deficit round robin (Shreedhar and Varghese, 1995) over the slots that tasks
 *			take
 *	groups		of a queue take turns: the one that was given least goes first
 *	classes		of a group in the order in which their first tasks came
 *	workers		as the policy says: core/placement/policy.h
 *
 * A task that has waited for longer than RESERVE_AFTER_MS and fits nowhere gets what it needs of a worker reserved:
 * what is at or below its priority gets only what it leaves there. One of each class and priority can have that at a
 * time, RESERVED_MAX in the whole cluster. A suspect gets a worker at once, which has to become empty; one at a time.
 */
#pragma once

#include "core/placement/place.h"
#include "core/util/arena.h"

struct round_queue;
struct round_class;

/* The first task of a line: all that is waiting of one class, priority and suspicion, in order of arrival. */
struct round_task {
	uint32_t seg, seq; /* order of arrival */
	uint64_t key;      /* hash of its affinity key; 0 = none */
	int64_t since_ms;  /* it waits since then */
	const char *avoid; /* a worker that another one is preferred to, or NULL */
};

struct round_line {
	struct round_class *class;
	bool suspect;
	/* of the round and priority at hand: */
	enum {
		LINE_IDLE,
		LINE_AHEAD,
		LINE_FULL
	} stage;
	struct round_task first;
	struct round_line *child, *sibling; /* of the heap */
};

struct round_class {
	struct place_class place;
	uint64_t hash; /* by which reports name it; 0 = none does */
	struct round_queue *queue;
	struct round_class *next; /* of the queue */
	bool known;               /* place is: round_class_known(); until then its tasks wait */
	bool unread;              /* ... and it is being read: as long as it has claims, nobody knows what is free */
	int claims;               /* tasks with workers */
	int waiting[PRIORITY_MAX + 1]; /* in both lines */
	/* the scheduler's own: */
	struct round_line lines[2];      /* [suspect] */
	struct round_class *group;       /* the first class of its group: has what is the group's */
	int64_t served;                  /* slots given to the group, in thousandths */
	struct round_group *visit;       /* the group, at the priority at hand */
	int uses[LIMITS_MAX];            /* index of each of its limits */
	const struct place_worker *well; /* the last worker that did such a task well, compared only; and when */
	int64_t well_ms;
	uint32_t barred_round; /* the last one in which it was looked at for that */
	enum bar bar;          /* ... and what came of it */
	int tried;             /* so many were let through last, though workers are barred from it; */
	int64_t try_ms;        /* ... when there may be more; 0 = none yet */
};

struct round_queue {
	const char *name;
	struct round_queue *next;
	struct round_class *classes;
	bool open;   /* takes part: it has been read, and is not being deleted */
	bool paused; /* only its hook tasks are assigned */
	enum policy policy;
	int weight;    /* 1 to WEIGHT_MAX */
	int64_t limit; /* 0 = none */
	int claims;
	int waiting[PRIORITY_MAX + 1];
	/* the scheduler's own: */
	int64_t deficit[PRIORITY_MAX + 1];
	int64_t served; /* what the group had that was served last: who comes anew begins there */
	struct round_visit *visit;
};

/*
 * A task that is for one worker alone. It goes there before all others, as soon as there is room, which is kept for it
 * from now on.
 */
struct round_bound {
	struct round_class *class;
	int priority;
	bool suspect;
	bool away;   /* another worker has it still */
	bool pinned; /* no other worker can ever have it */
	bool drains; /* the worker is drained for it */
	struct place_worker *worker;
	void *task;  /* the caller's */
	bool booked; /* the scheduler's own: counts as taken in this round */
};

/* A number that limits/<name> sets. */
struct round_limit {
	char name[LIMIT_NAME_MAX + 1];
	int64_t max;
};

/*
 * A worker is kept for the first task of a line. Pointers are compared only, never followed: what they point to may be
 * gone.
 */
struct round_reserved {
	const struct round_line *line;
	const struct place_worker *worker;
	int priority;
	bool hurried; /* room is being made there for this one, however long it has waited: */
	uint32_t seg, seq;
};

#define RESERVED_MAX 8   /* each costs a look at every worker in every round */
#define RESERVED_PART 10 /* slots are kept idle on one worker of so many, or on a single one */

struct round {
	/* the caller's */
	struct place_worker **workers;
	int worker_count;
	struct round_queue *queues;
	int waiting[PRIORITY_MAX + 1];
	const struct round_limit *limits;
	int limit_count;
	struct round_bound *bound; /* of open queues and known classes; who gets room first comes first */
	int bound_count;
	int most; /* tasks to assign in this round; 0 = any number, < 0 = none */
	struct rng *rng;
	int64_t now_ms;
	void *context;
	/* The first task of the line at that priority; false = none waits there. */
	bool (*first)(void *context, const struct round_line *line, int priority, struct round_task *first);
	/* It goes to that worker: calls round_waits() and round_took(). */
	void (*give)(void *context, struct round_line *line, int priority, struct place_worker *worker);
	/*
	 * There is room for it: it goes there, as above; or, if it is away, it may come: that can be said more than
	 * once.
	 */
	void (*give_bound)(void *context, const struct round_bound *bound);
	/* How many tasks of the class the worker has; asked only for classes with a spread. */
	int (*count)(void *context, const struct round_class *class, const struct place_worker *worker);
	/* the scheduler's own: */
	struct round_queue *turn[PRIORITY_MAX + 1];
	struct policy_past past;
	struct choice choice;       /* for the tasks of: */
	struct round_line *chooser; /* NULL = none */
	struct round_line anybody;  /* the chooser when all workers are in the choice, for tasks of any class */
	struct round_reserved reserved[RESERVED_MAX];
	int reserved_count;
	struct arena *arena;
	int given;                      /* in this round */
	uint32_t round;                 /* its number */
	int64_t again_ms;               /* another one is due then, whatever happens; 0 = none */
	struct place_worker **eligible; /* of the priority at hand: whoever can take anything */
	int eligible_count;
	int64_t most_free;              /* slots that one of them has, at most */
	struct policy_worker **offered; /* room for all of them */
	struct round_use *uses;         /* of limits */
	int use_count, use_room;
};

/* who did tasks of a class well so lately would do so again, though it is busy now */
#define WELL_MS (10 * 60 * 1000)
/* others are busy: so long they are waited for before some tasks are tried where such have failed */
#define TRY_MS 30000
#define RESERVE_AFTER_MS (5 * 60 * 1000) /* what starves for so long gets room reserved */
#ifndef PREEMPT_AFTER_MS
#define PREEMPT_AFTER_MS (3 * 60 * 1000) /* ... gets room made for it, if there are tasks that give way */
#endif

void round_queue_add(struct round *round, struct round_queue *queue);
void round_queue_remove(struct round *round, struct round_queue *queue);
/* A class of which nothing is known yet. */
void round_class_add(struct round_queue *queue, struct round_class *class);
void round_class_remove(struct round_class *class);
/*
 * What tasks of it ask for. The caller takes back what it said of its claims before, and says it again afterwards.
 * False when it makes no sense: the class stays as it was.
 */
bool round_class_known(struct round_class *class, const struct placing *placing);

/* Whether the state of its queue allows tasks of the class to be assigned. */
bool round_class_open(const struct round_class *class);

/*
 * A task of that class and priority is with the worker, or no longer. While the class is not known each counts as one
 * slot.
 */
void round_took(struct round_class *class, int priority, struct place_worker *worker);
void round_released(struct round_class *class, int priority, struct place_worker *worker);
/* One has ended there: well, unless the worker's report says that they fail. */
void round_ended(struct round_class *class, const struct place_worker *worker, int64_t now_ms);
/* One more waits, or one less. */
void round_waits(struct round *round, struct round_class *class, int priority, int more);

/*
 * Counts the claims against each named limit, in round->arena. Returns false if a class with claims is still being
 * read, because it may name any limit. All classes are counted even then: round_within_limits() is also called after
 * the round.
 */
bool round_count_limits(struct round *round);
/* After that: how many more tasks of the class its limits allow, if its queue has queue_claims tasks with workers. */
int64_t round_limit_room(const struct round *round, const struct round_class *class, int64_t queue_claims);
/* Counts that many more tasks of the class against its named limits. */
void round_use_limits(struct round *round, const struct round_class *class, int64_t count);

/*
 * After a round, in the same arena: whether the numbers of tasks allow one more of the class; sets beside of the
 * workers for it.
 */
bool round_within_limits(const struct round *round, const struct round_class *class);
void round_survey(struct round *round, const struct round_class *class);
/* Room is being made there for the first task of the class: the worker is kept for it, however long it has waited. */
void round_reserve(struct round *round, struct round_class *class, int priority, struct place_worker *worker);

/*
 * Assigns what can be assigned now. Returns how many; what it needs for that is in arena. Tasks that are bound to a
 * worker go first, whatever most says.
 */
int round_place(struct round *round, struct arena *arena);
/*
 * When nobody asks any more what there is room for: what is kept for tasks that are bound to a worker counts as free
 * again.
 */
void round_unbook(struct round *round);
