/* SPDX-License-Identifier: Apache-2.0 */
/*
 * awaited.h: tasks that other tasks depend on through the conditions after, after-any and after-fail (condition.h).
 *
 *     NEW ──the task is in the tree──▶ LIVES ──the task has ended──▶ NEW
 *     NEW ──the task is not in the tree──▶ SOUGHT ──its result was read, or does not exist──▶ ENDED
 *
 * awaited_lookup.c finds the tasks and their results, and core/leader/dependency.c acts on their ends. An observer does
 * not track dependencies.
 */
#pragma once

#include "core/tree/tree.h"

struct condition_znode;
struct conditions;
struct queue;
struct task;

/*
 * How long a queue keeps a result for the tasks of other queues. The leader normally resolves a dependency at once, but
 * the owner of the other queue can prevent that, for example by creating a child below the condition.
 */
#define FOREIGN_DEPENDENCY_WAIT_MS 60000

enum awaited_phase {
	AWAITED_NEW,
	AWAITED_LIVE,
	AWAITED_READING_RESULT,
	AWAITED_ENDED
};

struct awaited {
	UT_hash_handle hh;               /* tree.awaited */
	struct awaited *prev, *next;     /* links of the tree's list for the current phase */
	struct condition_znode *waiting; /* list of the conditions that name this task */
	bool known_gone;                 /* NEW: the task was seen among the live tasks, and has ended since */
	uint32_t mark; /* NEW: only a segment listing whose read.sent exceeds this is recent enough; 0 = not set */
	struct read *result; /* SOUGHT: the pending read of the result */
	enum awaited_phase phase;
	enum task_state end; /* ENDED: the final state; STATES = no result was found */
	int64_t ended_ms;    /* ENDED: when this phase began */
	char *why;           /* why the task can never start and is being ended; NULL otherwise */
	char id[];
};

/* Parses a task id such as "default.4.k3v9q7xa2m4t", which must be well-formed. */
struct task_id task_id_from_text(const char *id);
/*
 * Register or unregister a dependency condition. A struct awaited exists while at least one condition names its task.
 */
void awaited_add(struct tree *tree, struct condition_znode *znode);
void awaited_remove(struct tree *tree, struct condition_znode *znode);
/* Records that the task has ended, so that its result is looked up if other tasks depend on it. */
void awaited_gone(struct tree *tree, const struct task *task);
/* Records that the task can never start and will be ended. why is copied to awaited.why. */
void awaited_mark_unstartable(struct tree *tree, const struct task *task, const char *why);
/* For awaited_lookup.c: change the phase, or record the final state. */
void awaited_move(struct tree *tree, struct awaited *awaited, enum awaited_phase phase);
void awaited_ended(struct tree *tree, struct awaited *awaited, enum task_state end);
/*
 * Add a task's conditions to tree.unsettled, so that leader/dependency.c re-evaluates its dependencies, or remove them
 * from that list.
 */
void awaited_inspect(struct tree *tree, struct conditions *conditions);
void awaited_inspected(struct tree *tree, struct conditions *conditions);
/*
 * Returns whether a dependency may still need a result of this segment, which must then be kept. A seg of -1 means any
 * segment of the queue. A task of another queue counts for at most FOREIGN_DEPENDENCY_WAIT_MS after the result was
 * read.
 */
bool awaited_needs(const struct tree *tree, const struct queue *queue, int64_t seg);
