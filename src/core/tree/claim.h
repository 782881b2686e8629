/* SPDX-License-Identifier: Apache-2.0 */
/*
 * claim.h: a claim, which assigns a task to a worker. A claim is a child of the worker's assignment znode, or one entry
 * in a child that holds a range of claims.
 */
#pragma once

#include "core/tree/task_payload.h"
#include "core/tree/tree.h"

enum claim_phase {
	CLAIM_SENDING, /* the assign transaction is being built or is in flight */
	CLAIM_FROZEN,  /* the outcome of the assign transaction is unknown */
	/* The claim exists in ZooKeeper. */
	CLAIM_HELD,
	CLAIM_REVOKING, /* a transaction that deletes the claim is in flight */
};

enum started {
	STARTED_UNKNOWN,
	STARTED_NO,
	STARTED_YES
};

struct claim {
	uint64_t n;
	UT_hash_handle hh;
	struct worker *worker;
	struct task *task;
	struct fence fence;
	uint32_t run;
	uint8_t phase;
	uint8_t started;
	uint8_t orders; /* pending orders, as a bit set of enum verb */
	/* The line for which this leader has preempted the task, or NULL. The pointer is only compared. */
	const struct round_line *preempted_for;
	uint16_t range_size, range_index; /* as in struct node */
	bool job_failed;                  /* as in struct node */
	bool seen;                        /* present in the listing that is being processed */
	bool any; /* until the claim is written, its task may be swapped for one of the same class and priority */
	int64_t assigned_ms; /* when the leader created the claim, or found it in a listing */
	double charged_ms;   /* the worker's held_ms up to which the queue has been charged for this claim */
	int64_t wait_ms;     /* how long the task was then expected to wait behind the worker's other claims, at most */
	/* Data that leader/revoke.c reads before it takes the task away from a lost worker: */
	struct read *fetch;                /* pending read of the retry record, or of whether the task has started */
	struct retry_record *retry_record; /* the retry record; NULL = not read, or this is the first attempt */
	struct task_payload text;          /* payload of the task, if the revocation ends it */
	/* enum loss_action: what the revocation does with the task. */
	uint8_t loss_action;
	/* Facts that leader/revoke.c has learned from failed transactions: */
	bool retry_create;        /* the retry record must be created, although run > 1 */
	bool retry_set;           /* the retry record already exists, although run is 1 */
	bool retry_create_parent; /* the parent znode of the retry record must be created */
	bool retry_gone;          /* there is no retry record to delete */
	/* a revocation with a lost reply may have put the task on hold; list the segment to find out */
	bool hold_unknown;
	bool task_missing; /* the task's znode was deleted by hand, so delete only the claim */
	bool postponed;    /* the revocation has failed, so the worker's other claims are tried first */
	bool failure_logged;
};

/* Creates claim number n of the worker in phase CLAIM_SENDING, and moves the task to TASK_CLAIMED. */
struct claim *claim_new(struct tree *tree, struct worker *worker, uint64_t n, struct task *task, uint32_t run,
    struct fence fence);
/* Frees the claim and moves its task to TASK_UNREAD. The caller must then decide what happens to the task. */
void claim_free(struct tree *tree, struct claim *claim);
/*
 * Adds the time for which the claim has held its slots, since the last call, to the slot seconds of its queue. now_ms
 * is on the clock of tree.now_ms. claim_free() does this too. The leader does not know which of a worker's claims are
 * prefetched, so claims that exceed its slots share them in proportion.
 */
void claim_charge(struct claim *claim, int64_t now_ms);
struct claim *claim_numbered(const struct worker *worker, uint64_t n); /* returns NULL if unknown */
struct node claim_node(const struct claim *claim);
/* Returns the znode of an order for the claim. It has the claim's queue, which determines who may read it. */
struct node claim_order_node(const struct claim *claim, enum verb verb);
/* For qsort() of pointers to claims: the lowest priority first, and within a priority the latest claim. */
int claim_compare_urgency(const void *a, const void *b);
/* Returns whether the claim exists in ZooKeeper, and its task may be preempted. */
bool claim_is_preemptible(const struct claim *claim);
#define NO_PREEMPTIBLE (PRIORITY_MAX + 1)
/* Returns the lowest priority of an assigned preemptible task, or NO_PREEMPTIBLE. Only the latter result is fast. */
int claim_find_lowest_preemptible(const struct tree *tree);
/* Changes the phase of a claim and updates tree.frozen. */
void claim_set_phase(struct tree *tree, struct claim *claim, enum claim_phase phase);
/* Records whether the znode of an order with this verb, such as kill, exists for the claim. */
void claim_set_order(struct claim *claim, enum verb verb, bool exists);
/*
 * Starts reading the task's retry record into claim->retry_record. When the reply arrives, a placement round is
 * requested.
 */
void claim_read_retry(struct tree *tree, struct claim *claim);
/* Frees claim->fetch once its reply has been handled. */
void claim_fetched(struct tree *tree, struct claim *claim);
