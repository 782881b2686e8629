/* SPDX-License-Identifier: Apache-2.0 */
/*
 * condition.h: the start conditions of tasks, stored as sibling znodes tasks/<seg>/c.<token>.<condition>.
 *
 * A condition is encoded in its name, so a new leader learns all conditions from the segment listings without further
 * reads. One struct conditions holds all conditions of a task. The leader deletes any that remain after the task has
 * ended.
 */
#pragma once

#include "core/tree/tree.h"

struct segment;
struct task;

struct condition_znode {
	struct condition_znode *next;
	struct condition value; /* is.text is allocated together with this struct */
	bool seen;              /* present in the listing that is being processed */
	/* The set of conditions that this one belongs to. The members below it are used only by dependencies. */
	struct conditions *conditions;
	struct awaited *awaited;                             /* the task that the dependency names */
	struct condition_znode *waiting_prev, *waiting_next; /* awaited.waiting, queue.keeps or queue.turns */
	bool settling;                                       /* leader/dependency.c is deleting this znode */
	bool relaxing; /* that transaction also creates an after-any condition in its place */
};

struct conditions {
	char token[TOKEN_MAX + 1];
	UT_hash_handle hh; /* segment.conditions */
	struct segment *segment;
	struct task *task; /* NULL = the task has ended, or is not known yet */
	struct condition_znode *znodes;
	bool changed;                                       /* changed by the listing that is being processed */
	bool ending;                                        /* leader/segment_close.c is deleting all of the znodes */
	bool settling;                                      /* leader/dependency.c is deleting some of the znodes */
	bool unsettled;                                     /* in tree.unsettled, for leader/dependency.c to evaluate */
	struct conditions *unsettled_prev, *unsettled_next; /* tree.unsettled */
	int64_t time_ms;     /* earliest future time among the conditions, server clock; 0 = none */
	uint32_t time_index; /* position in tree.times */
	/*
	 * For a task with a target worker: CONDITION_TO (leader/migrate.c) or CONDITION_ON (leader/pinned.c). If the
	 * task has both, CONDITION_ON applies.
	 */
	struct conditions *prev, *next; /* tree.moves or tree.pinned */
	bool moves, pinned;             /* which of the two lists this struct is in */
	bool drained;                   /* the worker has been ordered to drain for this task */
	bool keys_read, team_key;       /* the root was read for this drain; it lists a key for the task's queue */
	bool out;                       /* CONDITION_TO is being deleted */
	int64_t not_before_ms;          /* earliest time to retry that deletion */
	int64_t gone_ms;                /* time since which the named worker has been absent; 0 = present */
};

struct node condition_node(const struct conditions *conditions, const struct condition_znode *znode);
/* Returns the first condition of this kind, or NULL. conditions may be NULL. */
const struct condition *condition_find(const struct conditions *conditions, enum condition_kind kind);
/* Records that all condition znodes of a task have been deleted. conditions may be NULL. */
void condition_forget(struct tree *tree, struct conditions *conditions);
/*
 * Record that a condition znode was created or deleted. The caller must call task_proceed() or otherwise re-evaluate
 * the task afterwards, and must call condition_task_known() if the task had no conditions before.
 */
void condition_add(struct tree *tree, struct segment *segment, const struct node *node);
void condition_remove(struct tree *tree, struct segment *segment, const struct node *node);
/* Returns whether the task is on hold, either by a user or because of a condition that this version does not know. */
bool condition_holds(const struct task *task);
/* Returns whether the task depends on another task. */
bool condition_has_dependency(const struct task *task);
/* Returns whether the task has a dependency, or waits for its turn among the runs of a schedule. */
bool condition_blocks(const struct task *task);
/* Returns the name of the only worker that the task may be assigned to (CONDITION_ON or CONDITION_TO), or NULL. */
const char *condition_bound_worker(const struct task *task);
/* Returns whether the task is permanently restricted to one worker (CONDITION_ON). */
bool condition_pins(const struct task *task);
/* Returns the task's future start time on the server clock, or 0 if it may start now or has run before. */
int64_t condition_start_ms(const struct tree *tree, const struct task *task);
/* Returns the task's start deadline on the server clock, or 0 if it has none or has run before. */
int64_t condition_start_by_ms(const struct task *task);
/* Returns the start deadline if it has passed, else 0. */
int64_t condition_missed_ms(const struct tree *tree, const struct task *task);
/*
 * Returns the next task whose start time or start deadline has been reached; each such time is reported once. If there
 * is none, returns NULL and requests a wake-up for the next such time.
 */
struct task *condition_next_due(struct tree *tree);
/* Updates the conditions from a listing of the segment. Call it before creating the listing's new tasks. */
void condition_all_listed(struct tree *tree, struct segment *segment, const struct zk_reply *reply);
/* Frees the struct if it has no znodes and no transaction refers to it. */
void condition_free_if_empty(struct tree *tree, struct conditions *conditions);
/* Link a new task to its conditions, or unlink a task that has ended. */
void condition_task_known(struct task *task);
void condition_task_ended(struct task *task);
/* Returns the number of ended tasks in the segment whose conditions still have to be deleted. */
uint32_t condition_orphans(const struct segment *segment);
void condition_free_all(struct tree *tree, struct segment *segment);
