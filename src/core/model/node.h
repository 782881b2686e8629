/* SPDX-License-Identifier: Apache-2.0 */
/*
 * node.h: the znodes of the tree, as the core sees them: a kind and the fields that its
 * name is made of. How they are spelled as paths is known to codec/path.c only.
 * zkq-znodes(7) describes the same tree for people.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "core/limits.h"

enum node_kind {
	NODE_STRANGER,   /* a child whose name is not of this tree: text */
	NODE_ROOT,       /* R */
	NODE_CANDIDATES, /* R/candidates: data = the checkpoints of core/tree/clock.h */
	NODE_CANDIDATE,  /* R/candidates/<uuid>-n_<seq>: text is the whole child name */
	NODE_WORKERS,    /* R/workers */
	NODE_WORKER,     /* R/workers/<worker> */
	NODE_LOGKEYS,    /* R/logkeys */
	NODE_LOGKEY,     /* R/logkeys/<worker> */
	NODE_ASSIGN,     /* R/assign */
	NODE_FOLDER,     /* R/assign/<worker>.<inc>: data = the report */
	NODE_LIVE,       /* R/assign/<worker>.<inc>/live-<r> */
	/* R/assign/<worker>.<inc>/<n>:<queue>:<seg>:<task name>:<run>:<fence>, or <n>-<m>:... of many tasks */
	NODE_CLAIM,
	NODE_ORDER,          /* R/assign/<worker>.<inc>/o:<n>:<verb> */
	NODE_QUEUES,         /* R/queues */
	NODE_QUEUE,          /* R/queues/<queue>: data = configuration */
	NODE_CLASSES,        /* R/queues/<queue>/classes */
	NODE_CLASS,          /* .../classes/<hash> */
	NODE_INBOX,          /* R/queues/<queue>/inbox */
	NODE_INBOX_TASK,     /* .../inbox/<text> */
	NODE_MOVED,          /* R/queues/<queue>/moved */
	NODE_SHARD,          /* .../moved/<seg>: seg = number of the shard, or SHARD_OTHER = "x" */
	NODE_MOVED_TASK,     /* .../moved/<seg>/<text> */
	NODE_TASKS,          /* R/queues/<queue>/tasks: data = the tail */
	NODE_SEGMENT,        /* .../tasks/<seg> */
	NODE_TASK,           /* .../tasks/<seg>/<priority>.<class>.<key>.<token>-<seq> */
	NODE_TASK_CHILD,     /* .../tasks/<seg>/<task name>/<text>: a stranger's; tasks have no children */
	NODE_BATCH,          /* .../tasks/<seg>/b.<batch> */
	NODE_CONDITION,      /* .../tasks/<seg>/c.<token>.<condition>: what must be so before the task may start */
	NODE_RETRY_ALL,      /* R/queues/<queue>/retry */
	NODE_RETRY_SEG,      /* .../retry/<seg> */
	NODE_RETRY,          /* .../retry/<seg>/<token> */
	NODE_MARK,           /* .../retry/<seg>/e.<token>[-<last>].<state>: members that have ended, but not as done */
	NODE_DONE_ALL,       /* R/queues/<queue>/done */
	NODE_DONE_SEG,       /* .../done/<seg> */
	NODE_RESULT,         /* .../done/<seg>/<token> */
	NODE_DEAD_ALL,       /* R/queues/<queue>/dead */
	NODE_DEAD_SEG,       /* .../dead/<seg> */
	NODE_DEAD,           /* .../dead/<seg>/<token> */
	NODE_JOBS,           /* R/queues/<queue>/jobs */
	NODE_JOB,            /* .../jobs/<token>: ephemeral until the job is accepted, then its progress */
	NODE_JOB_DATA,       /* .../jobs/<token>.data: where its members are, and what they share */
	NODE_REQUESTS,       /* R/queues/<queue>/requests */
	NODE_REQUEST,        /* .../requests/<seg>.<token> */
	NODE_KEYS,           /* R/queues/<queue>/keys */
	NODE_KEY_DIR,        /* .../keys/<2 hex>: from the top byte of hash */
	NODE_KEY,            /* .../keys/<2 hex>/<hash> */
	NODE_SCHEDULES,      /* R/queues/<queue>/schedules */
	NODE_SCHEDULE,       /* .../schedules/<schedule> */
	NODE_CURSOR,         /* .../schedules/<schedule>.cursor: how far the leader has come with it */
	NODE_SCHEDULE_PAUSE, /* .../schedules/<schedule>.paused: a person has paused it */
	NODE_HOOKS,          /* R/queues/<queue>/hooks */
	NODE_HOOK,           /* .../hooks/<seg>.<token>: events for which hook tasks are to be created */
	NODE_FAILED,         /* .../hooks/<schedule>.failed: the last task of the schedule has failed */
	NODE_RETIRED_ALL,    /* R/retired */
	NODE_RETIRED,        /* R/retired/<queue>: data = the first segment that a queue of this name may have */
	NODE_DRAIN,          /* R/drain */
	NODE_DRAIN_WORKER,   /* R/drain/<worker> */
	NODE_LIMITS,         /* R/limits */
	NODE_LIMIT,          /* R/limits/<queue>: the limit of that name */
	NODE_ROSTER,         /* R/roster */
	NODE_ROSTER_WORKER,  /* R/roster/<worker>: its last record, kept while it is down */
	NODE_KINDS
};

#define SHARD_OTHER UINT32_MAX /* names of the inbox that end in no number */

/* What must be so before a task starts. */
enum condition_kind {
	CONDITION_UNKNOWN,    /* of a later version: never so */
	CONDITION_HOLD,       /* a person has released it */
	CONDITION_TO,         /* that worker has room for it */
	CONDITION_ON,         /* the same, but the condition stays: the task never runs elsewhere */
	CONDITION_DRAIN,      /* the worker of ON is empty, and drained for this task */
	CONDITION_AT,         /* that time has come */
	CONDITION_START_BY,   /* that time has not come yet, or the task has run before */
	CONDITION_AFTER,      /* that task has ended as done */
	CONDITION_AFTER_ANY,  /* ... has ended */
	CONDITION_AFTER_FAIL, /* ... has ended, and it or another task with this condition has failed */
	/* Of a member of a job: */
	CONDITION_NEEDS,     /* the members with these numbers have ended as done */
	CONDITION_NEEDS_ANY, /* ... have ended */
	CONDITION_FINAL,     /* always met: the member runs even if its job is cancelled or stopped by max-fails */
	/* Of the entry of a job. They apply to the start of each member: */
	CONDITION_MAX_RUNNING, /* fewer members than this have a claim */
	CONDITION_MAX_FAILS,   /* no more members than this have failed */
};

struct condition {
	enum condition_kind kind;
	int64_t time_ms; /* AT START_BY: since 1970, by the servers' clock */
	/*
	 * TO, ON: name of the worker; DRAIN: a tag; AFTER...: id of that task; NEEDS..., MAX...: numbers; UNKNOWN: its
	 * words. Borrowed.
	 */
	const char *text;
};

enum verb {
	VERB_KILL,
	VERB_SIGNAL,
	VERB_RELEASE,
	VERB_REQUEUE,
	VERB_LIMIT,
	VERBS
};

/* What people call a task: <queue>.<seg>.<token>. */
struct task_id {
	char queue[QUEUE_NAME_MAX + 1];
	uint32_t seg;
	char token[TOKEN_MAX + 1];
};

/* <priority>[w|j].<class>.<key>.<token>-<seq>; what a dispatcher must know of a task without reading it. */
struct task_name {
	uint8_t priority; /* 0-9, 9 first */
	bool whole;       /* its payload is its own data, although its token is of a batch */
	bool job;         /* it is the entry of a job, which no worker gets */
	uint64_t class_hash;
	uint64_t key_hash; /* affinity key; 0 = none, spelled "-" */
	char token[TOKEN_MAX + 1];
	uint32_t seq; /* given by ZooKeeper, 10 digits */
};

/*
 * The number of the leader (leader/fence.c), then a counter of its own: grows in zxid order, whatever becomes of the
 * ensemble.
 */
struct fence {
	uint64_t leader;
	uint64_t counter;
};

/* Only the fields that the kind names are meaningful; the others are zero. */
struct node {
	enum node_kind kind;
	uint32_t seg; /* also the shard of NODE_SHARD, NODE_MOVED_TASK */
	char queue[QUEUE_NAME_MAX + 1];
	union {
		char worker[WORKER_NAME_MAX + 1];
		char schedule[SCHEDULE_NAME_MAX + 1]; /* SCHEDULE CURSOR SCHEDULE_PAUSE FAILED */
	};
	char inc[INC_MAX + 1];
	char batch[TOKEN_MAX + 1]; /* NODE_BATCH */
	/* NODE_TASK, NODE_TASK_CHILD, NODE_CLAIM; token alone: CONDITION RETRY RESULT DEAD MARK JOB REQUEST HOOK */
	struct task_name task;
	union {
		uint32_t r;     /* NODE_LIVE: registration number, from 1 */
		uint32_t state; /* NODE_MARK: enum task_state */
	};
	union {
		uint32_t run;  /* NODE_CLAIM: 1 + runs recorded */
		uint32_t last; /* NODE_MARK: the number of its last member; the token is that of the first */
	};
	uint64_t n;                 /* NODE_CLAIM, NODE_ORDER: number of the claim, from 1 */
	struct fence fence;         /* NODE_CLAIM */
	uint16_t together;          /* NODE_CLAIM: its znode claims so many tasks; 0 and 1: this one alone */
	uint16_t place;             /* ... of which this is the one at that place, from 0 */
	enum verb verb;             /* NODE_ORDER */
	struct condition condition; /* NODE_CONDITION */
	uint64_t hash;              /* NODE_CLASS, NODE_KEY_DIR, NODE_KEY */
	const char *text;           /* STRANGER CANDIDATE INBOX_TASK MOVED_TASK TASK_CHILD; borrowed */
};

/* The znodes that every tree has, apart from its queues. Part 0 is the root. */
#define TREE_PARTS 10
struct node tree_part(int part);
/* What a queue has besides tasks; all of it is made with the queue. */
#define QUEUE_PARTS 11
struct node queue_part(const char *queue, int part);

struct task_id task_id_of(const char *queue, uint32_t seg, const char *token);
bool task_id_is(const struct task_id *id, const char *queue, uint32_t seg, const char *token);
/* Constructors; each returns a node whose other fields are zero. Strings longer than their
 * limit are a mistake of the caller (assert). */
/* ROOT CANDIDATES WORKERS LOGKEYS ASSIGN QUEUES RETIRED_ALL DRAIN LIMITS ROSTER */
struct node node_plain(enum node_kind kind);
struct node node_of_worker(enum node_kind kind, const char *worker); /* WORKER LOGKEY DRAIN_WORKER ROSTER_WORKER */
struct node node_dir(const char *worker, const char *inc);
struct node node_live(const char *worker, const char *inc, uint32_t r);
struct node node_order(const char *worker, const char *inc, uint64_t n, enum verb verb);
struct node node_claim(const char *worker, const char *inc, uint64_t n, const char *queue, uint32_t seg,
    const struct task_name *task, uint32_t run, struct fence fence);
/*
 * A claim of many tasks is one znode: those that were submitted together, one after the other, none of which has run
 * before. From one to the next the number, the index in the token, the sequence number and the fence grow by one. Each
 * of them is a node of its own, whose path is that of the znode.
 */
/* Whether b may follow a in such a znode. */
bool claim_follows(const struct node *a, const struct node *b);
/* The claim at that place, below together, of the same znode. */
struct node claim_at(const struct node *claim, int place);
/* The znode for so many claims from this one on, each of which follows the one before; it is at place 0. */
struct node claim_of_many(const struct node *first, int count);
/* How many claims its znode holds, at least 1. */
int claim_count(const struct node *claim);
/* Whether both are in one znode; they are of one folder. */
bool claim_same_znode(const struct node *a, const struct node *b);
/* QUEUE and the folders right below it, RETIRED LIMIT */
struct node node_of_queue(enum node_kind kind, const char *queue);
struct node node_of_segment(enum node_kind kind, const char *queue, uint32_t seg); /* *_SEG SEGMENT SHARD */
struct node node_task(const char *queue, uint32_t seg, const struct task_name *task);
/* RETRY RESULT DEAD REQUEST HOOK */
struct node node_of_token(enum node_kind kind, const char *queue, uint32_t seg, const char *token);
struct node node_condition(const char *queue, uint32_t seg, const char *token, struct condition condition);
struct node node_hold(const char *queue, uint32_t seg, const char *token);                   /* CONDITION_HOLD */
struct node node_to(const char *queue, uint32_t seg, const char *token, const char *worker); /* CONDITION_TO */
/* SCHEDULE CURSOR SCHEDULE_PAUSE FAILED */
struct node node_schedule(enum node_kind kind, const char *queue, const char *schedule);
struct node node_batch(const char *queue, uint32_t seg, const char *batch);
struct node node_job(enum node_kind kind, const char *queue, const char *token); /* JOB JOB_DATA */
struct node node_of_hash(enum node_kind kind, const char *queue, uint64_t hash); /* CLASS KEY KEY_DIR */
/* INBOX_TASK MOVED_TASK CANDIDATE */
struct node node_of_text(enum node_kind kind, const char *queue, uint32_t seg, const char *text);

bool condition_same(const struct condition *a, const struct condition *b);
/* Whether the condition names another task: after, after-any or after-fail. */
bool condition_is_dependency(const struct condition *condition);
/* The shard in which moved/ records an inbox name: its trailing ten digits / SHARD_SIZE, or SHARD_OTHER. */
uint32_t node_shard_of(const char *inbox_name);
/*
 * Whether the text of a task is in a batch znode, unless its name says "whole". That is so for the tokens
 * "<batch>x<index>", and for members of jobs, whose batches are the blocks "<job>_<first number>". Then the name of the
 * batch and the index in it are stored, unless the pointers are NULL.
 */
bool token_is_batch(const char *token, char batch[TOKEN_MAX + 1], uint32_t *index);
/* Whether a token is that of a member of a job: "<job>_<number>". Then job and *number are set if not NULL. */
bool token_is_member(const char *token, char job[TOKEN_LEN + 1], uint32_t *number);
/* Writes the token of a member. job may also be the token of another member, but must not overlap token. */
void token_of_member(const char *job, uint32_t number, char token[TOKEN_MAX + 1]);
/* <0, 0, >0: order in which tasks of one queue start: priority (9 first), segment, sequence. */
int task_order(uint32_t seg_a, const struct task_name *a, uint32_t seg_b, const struct task_name *b);
