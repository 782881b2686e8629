/* SPDX-License-Identifier: Apache-2.0 */
/*
 * condition.h: what must be so before a task may start: znodes beside it, tasks/<seg>/c.<token>.<condition>.
 *
 * They come with the listing of their segment, so whoever takes over knows them without a single read. Those of a task
 * are one struct; when the task has ended and they are still there, the leader deletes them.
 */
#pragma once

#include "core/tree/tree.h"

struct segment;
struct task;

struct condition_znode {
	struct condition_znode *next;
	struct condition is; /* its text is the struct's own */
	bool seen;           /* in the listing at hand */
	/* AFTER...: */
	struct conditions *conditions;
	struct awaited *awaited;                             /* the task that it names */
	struct condition_znode *waiting_prev, *waiting_next; /* awaited.waiting */
	bool settling;                                       /* leader/dependency.c is deleting it */
	bool relaxing;                                       /* ... and creating after-any in its place */
};

struct conditions {
	char token[TOKEN_MAX + 1];
	UT_hash_handle hh; /* segment.conditions */
	struct segment *segment;
	struct task *task; /* NULL = it has ended, or is not known yet */
	struct condition_znode *znodes;
	bool changed;                                       /* by the listing at hand */
	bool ending;                                        /* leader/segment_close.c deletes them */
	bool settling;                                      /* leader/dependency.c deletes some of them, */
	bool unsettled;                                     /* or is to look at them: */
	struct conditions *unsettled_prev, *unsettled_next; /* tree.unsettled */
	int64_t time_ms;     /* when the next of their times comes, by the servers' clock; 0 = none is to come */
	uint32_t time_index; /* in tree.times */
	/* of those with CONDITION_TO (leader/migrate.c) or CONDITION_ON (leader/pinned.c), which takes precedence */
	struct conditions *prev, *next; /* tree.moves or tree.pinned */
	bool moves, pinned;             /* the list that it is in */
	bool drained;                   /* the worker has been told to drain for this task */
	bool out;                       /* CONDITION_TO is being deleted */
	int64_t not_before_ms;          /* ... again */
	int64_t gone_ms;                /* since then there is no such worker; 0 = there is */
};

struct node condition_node(const struct conditions *conditions, const struct condition_znode *znode);
/* The first one of that kind, or NULL. conditions may be NULL. */
const struct condition *condition_find(const struct conditions *conditions, enum condition_kind kind);
/* All of them are gone, with the task or after it. NULL is harmless. */
void condition_forget(struct tree *tree, struct conditions *conditions);
/*
 * The znode is there, or no longer. What becomes of the task is the caller's; so is condition_task_known(), when it has
 * none yet.
 */
void condition_add(struct tree *tree, struct segment *segment, const struct node *node);
void condition_remove(struct tree *tree, struct segment *segment, const struct node *node);
/* Whether the task is held: by a person, or by a condition that we do not know. */
bool condition_holds(const struct task *task);
/* Whether the task waits for the end of another one. */
bool condition_blocks(const struct task *task);
/* The worker that alone may have the task, or NULL. */
const char *condition_to(const struct task *task);
/* Whether the task can never run on another worker than that. */
bool condition_pins(const struct task *task);
/* When the task may start, by the servers' clock; 0 = now. This time and the next count only until it has run. */
int64_t condition_start_ms(const struct tree *tree, const struct task *task);
/* By when it must have started; 0 = whenever. */
int64_t condition_start_by_ms(const struct task *task);
/* The same if that is over; else 0. */
int64_t condition_missed_ms(const struct tree *tree, const struct task *task);
/* A task of which a time has come, each once; NULL = none. Wakes for the next. */
struct task *condition_next_due(struct tree *tree);
/* A listing of the segment; before its new tasks are made. */
void condition_all_listed(struct tree *tree, struct segment *segment, const struct zk_reply *reply);
/* Frees it when nothing is left of it. */
void condition_tidy(struct tree *tree, struct conditions *conditions);
/* The task has come to be known, or has ended. */
void condition_task_known(struct task *task);
void condition_task_ended(struct task *task);
/* How many tasks have ended and left some. */
uint32_t condition_orphans(const struct segment *segment);
void condition_free_all(struct tree *tree, struct segment *segment);
