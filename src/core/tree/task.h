/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task.h: a task that has not ended.
 *
 *     UNREAD -> READING -> DELAYED -> WAITING -> CLAIMED -> gone
 *                  ^                               | returned, revoked
 *                  +-------------------------------+
 *
 * task_move() alone changes the phase, and keeps lists and counts right.
 */
#pragma once

#include "core/tree/tree.h"

struct request_item;
struct claim;
struct class;
struct conditions;
struct job;

enum phase {
	TASK_UNREAD,      /* in no list: something about it must be read first, or decided in this step */
	TASK_READING,     /* aux.fetch reads its retry record */
	TASK_WAITING,     /* in the ready list of its class, at aux.position */
	TASK_DELAYED,     /* until seen_ms, or the time that it names; aux.position */
	TASK_CLAIMED,     /* aux.claim, whatever that one's phase */
	TASK_DOUBT,       /* aux.mark: a listing of its segment that is sent later tells whether it is there */
	TASK_ENDING,      /* a transaction that ends or changes it is out */
	TASK_HELD,        /* a condition of it is never met by itself: condition.h */
	TASK_BLOCKED,     /* it waits for the end of another task */
	TASK_BOUND,       /* it is for one worker: see leader/migrate.c and leader/pinned.c */
	TASK_GATED,       /* a member that its job does not admit yet: job_gate.h */
	TASK_JOB,         /* the entry of a job, which waits for its members */
	TASK_QUARANTINED, /* cannot be read or checked: quarantine.h */
};

struct task {
	struct segment *segment;
	struct class *class;
	union {
		struct read *fetch;
		uint32_t position;
		struct claim *claim;
		uint32_t mark;
	} aux;
	uint64_t key_hash;
	int64_t seen_ms; /* it waits since then, as far as is known; later than now: it is not to be started before */
	uint32_t seq;
	uint32_t number;     /* of a member of a job */
	uint32_t runs;       /* of the retry record, when retry_known */
	uint16_t retry_size; /* of that record, as it was read */
	uint8_t priority;
	uint8_t phase;
	bool retry_known : 1; /* runs, suspect and a delay are what the tree says */
	bool retry_there : 1; /* a retry record exists (when retry_known) */
	bool suspect : 1;
	bool back : 1;            /* a worker gave it back: what its retry record tells beyond runs is to be counted */
	bool whole : 1;           /* as in its name */
	bool is_job : 1;          /* it is the entry of a job */
	bool admitted : 1;        /* it counts against the limit of its job */
	bool quarantine_said : 1; /* that it is quarantined */
	bool awaited : 1;         /* others wait for its end: awaited.h */
	bool aged : 1;            /* it was asked for how long it had waited before */
	char token[TOKEN_MAX + 1];
	struct request_item *asked;    /* what people ask of it: request_queue.h */
	struct conditions *conditions; /* what must be so before it starts; NULL = nothing */
	struct job *job;               /* of which it is the entry or a member; else NULL */
	char *avoid;                   /* the worker on which its last attempt did not end well, or NULL */
};

/* Adds a task that the tree shows. Its phase is UNREAD. */
struct task *task_new(struct tree *tree, struct segment *segment, const struct task_name *name);
/* It is no longer in the tree (or not ours any more): frees it. */
void task_gone(struct tree *tree, struct task *task);
/* Frees it, without regard to its segment. */
void task_free(struct tree *tree, struct task *task);
/*
 * From whatever phase it is in to that one, in or out of lists and counts. What aux holds then is the caller's to fill
 * in, but for WAITING and DELAYED; a claim that it had is the caller's, too.
 */
void task_move(struct tree *tree, struct task *task, enum phase phase);
/*
 * Decides what it does now that nothing is under way about it: wait for its turn or its time, be held, or be given to a
 * request. Reads its retry record before if that is not known. Frees it when its segment is gone.
 */
void task_proceed(struct tree *tree, struct task *task);
/* Requests about it have come or gone: the first of them is looked at; without any it goes on. */
void task_check_requests(struct tree *tree, struct task *task);
/*
 * It can or may never start any more: whoever leads ends it in that state, such as STATE_SKIPPED, also if it
 * is held or its queue is paused; tasks that are told so in one step end together. Its result has the reason, which is
 * copied. Nothing becomes of this if a worker turns out to have the task, so say it again when the task has come back.
 */
void task_end(struct tree *tree, struct task *task, enum task_state state, const char *reason);
/* Whether a condition of it decides when it goes on. */
bool task_is_parked(const struct task *task);
/* Whether it is not to be started yet: it names a time, or its last attempt failed or asked for it. */
bool task_is_early(const struct tree *tree, const struct task *task);
/* Delayed tasks whose time has come wait now, and those end that should have started by now; wakes for the next. */
void task_run_delayed(struct tree *tree);
/* A listing of its segment must tell whether it is there. */
void task_doubt(struct tree *tree, struct task *task);
/* It is left alone for a while. why: lives as long as the plan, or NULL. */
void task_quarantine(struct tree *tree, struct task *task, const char *why);

/* Those of the queue that are quarantined are read once more. */
void task_try_again(struct tree *tree, struct queue *queue);

struct task_name task_name_of(const struct task *task);
struct node task_node(const struct task *task);
struct node task_retry_node(const struct task *task);
/* "render.4.k3v9q7xa2m4t", in the plan's arena. */
const char *task_words(struct tree *tree, const struct task *task);
