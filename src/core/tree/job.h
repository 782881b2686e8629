/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job.h: a job: its entry, its live members, and how the other members have ended. See "Jobs" in zkq-znodes(7).
 *
 * A member that leaves the tree is unsettled until the marks of its segment have been listed again. If it has no mark
 * then, it is done. Absence proves this only after all members have been seen, that is, when the job is known.
 *
 * This file keeps the books. job_gate.h decides from them which members may start, and core/leader/job.c writes.
 */
#pragma once

#include "core/model/numbers.h"
#include "core/tree/task.h"

enum job_standing {
	JOB_UNREAD,
	JOB_SUBMITTING, /* its record is ephemeral */
	JOB_ACCEPTED,
	JOB_MISSING, /* it has no record: it was abandoned, or has ended */
};

/* What is known of a member that is not live, besides the state of a mark. Live states never occur in marks. */
#define MEMBER_DONE STATE_WAITING /* or there is no such member */
#define MEMBER_UNSETTLED STATE_RUNNING
#define MEMBER_DOOMED STATE_BLOCKED /* it is live and is being skipped, so it can never be done */

/* MULTI_TASKS_MAX consecutive numbers. */
struct member_block {
	struct task *tasks[MULTI_TASKS_MAX];
	uint8_t ends[MULTI_TASKS_MAX];
	int gated;                /* of its tasks: in TASK_GATED */
	struct barrier *watchers; /* list of those that wait for one of its members */
};

/* A condition needs or needs-any, shared by all members that have it. */
struct barrier {
	UT_hash_handle hh;
	struct barrier *prev, *next; /* member_block.watchers or job.woken, while it has waiters */
	bool any;                    /* needs-any */
	struct number_range
	    *ranges; /* the members that have not been seen to end; the highest is the one it waits for */
	int range_count;
	int64_t failed;    /* the number of a member that is not done; -1 = none so far */
	uint32_t *waiters; /* the numbers of the members that were blocked by it */
	int waiter_count, waiter_room;
	char key[]; /* a letter for the kind, then the numbers */
};

/* Why and how the live members of a job end. */
struct job_stop {
	enum task_state state; /* STATE_WAITING = they do not; STATE_DISCARDED = they are removed without results */
	enum end_reason code;
	bool spares_final;
	char *by, *reason; /* may be NULL */
};

struct job {
	char token[TOKEN_LEN + 1];
	UT_hash_handle hh; /* queue.jobs */
	struct queue *queue;
	struct job *prev, *next; /* tree.jobs_due */
	bool due;
	struct read *read; /* of its record */
	enum job_standing standing;
	struct rec_job record; /* as last read or written */
	struct task *entry;    /* NULL = not seen yet, or ended */
	int64_t started_ms;    /* as in struct rec_job */
	/* its members */
	struct member_block **blocks; /* by number / MULTI_TASKS_MAX; may contain NULL */
	uint32_t block_count;
	int live, unsettled, gated, claimed;
	int admitted;      /* that count against the limit: those with task.admitted, and unsettled ones that had it */
	int marks[STATES]; /* how many have ended so */
	uint32_t *pinned;  /* the segments that hold its marks */
	int pinned_count, pinned_room;
	struct barrier *barriers; /* hash by key */
	struct barrier *woken;    /* list of those whose waiters must be looked at again */
	/* job_gate.c */
	bool known;           /* all of its members have been seen */
	bool open;            /* nothing about its entry keeps members from starting */
	int limit;            /* on admitted; INT_MAX = none */
	uint32_t first_gated; /* no earlier block has a gated member */
	struct job_stop stop;
	uint32_t swept; /* the members of so many blocks have been told of the stop */
	int running;    /* core/leader/job.c: claims that their workers have begun */
};

/* A member that has left a segment. */
struct member_exit {
	struct job *job;
	uint32_t number;
	bool admitted;
};

/* Returns the job that a token, or the token of a member, belongs to; NULL if it is not known. */
struct job *job_find(const struct queue *queue, const char *token);
/* Frees a job that has no entry, no live members and no unsettled ones. */
void job_free(struct tree *tree, struct job *job);
/* job_gate_run() is to look at the job. */
void job_changed(struct tree *tree, struct job *job);
/* Returns the live member with this number, or NULL. */
struct task *job_member(const struct job *job, uint32_t number);
/* Returns the live member with the lowest number, or NULL. */
struct task *job_first_member(const struct job *job);
/* Returns the number in a condition of its entry, or absent. */
int job_setting(const struct job *job, enum condition_kind kind, int absent);
/* Returns how many members count against max-fails. */
int job_failures(const struct job *job);
/* Returns its size, counts, start and limits. It must be known. No member counts as running. */
struct rec_job job_summary(const struct job *job);
/* Whether it is known that all of its members have ended, and how. */
bool job_is_drained(const struct job *job);
/* Whether a member must end because of job.stop. */
bool job_stops(const struct task *task);
/* Returns the summary for the result of a drained job, with the lists of its members, in arena. */
struct rec_job *job_result(struct arena *arena, const struct job *job);

/* ---- for task.c ---- */

/* A task has come to be known. Sets task->job if it is an entry or a member. */
void job_task_new(struct tree *tree, struct task *task);
/* Counts an entry or a member in its phase: more is 1 or -1. */
void job_task_count(struct tree *tree, struct task *task, int more);
/* Sets task->admitted. */
void job_admit(struct tree *tree, struct task *task, bool admitted);
/* The task is about to be freed. ended: it has left the tree, and is not merely forgotten. */
void job_task_gone(struct tree *tree, struct task *task, bool ended);

enum needs {
	NEEDS_MET,
	NEEDS_PENDING, /* the member is looked at again when that may have changed */
	NEEDS_FAILED,  /* the member must be skipped, and counts as such from now on */
};

/* Evaluates the conditions needs and needs-any of a member of a known job. *failed: the member that is not done. */
enum needs job_check_needs(struct tree *tree, struct task *task, uint32_t *failed);

/* ---- for listing.c ---- */

/*
 * Takes the marks from a listing of retry/<seg>, and settles the members that have left the segment. reply is NULL if
 * the segment is gone. first: it is the first listing, which may name jobs that are not known yet.
 */
void job_marks_listed(struct tree *tree, struct segment *segment, const struct zk_reply *reply, bool first);
