/* SPDX-License-Identifier: Apache-2.0 */
/*
 * claim.h: a task that was assigned to a worker: a znode, or one place in a znode of many claims, in the folder of that
 * worker.
 */
#pragma once

#include "core/tree/task_payload.h"
#include "core/tree/tree.h"

enum claim_phase {
	CLAIM_SENDING, /* its assignment is out */
	CLAIM_FROZEN,  /* its assignment has an unknown outcome */
	CLAIM_HELD,
	CLAIM_REVOKING, /* a transaction that deletes it is out */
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
	uint8_t orders;           /* bits of verbs that are in the folder */
	uint16_t together, place; /* as its node has them */
	bool seen;                /* in the listing at hand */
	bool any;                 /* it may have any task of that class and priority instead, until it is sent */
	int64_t given_ms;         /* since then */
	/* leader/revoke.c: what must be known before, */
	struct read *fetch;   /* retry record, started mark */
	struct history *past; /* retry record; NULL = not read yet, or there is none before the first run has ended */
	struct task_payload text; /* of a task that ends */
	uint8_t fate;
	/* ... and what was learned from a refusal: */
	bool retry_create; /* the retry record must be created, although run says otherwise */
	bool retry_set;    /* ... must be set */
	bool retry_folder; /* ... its folder must be created */
	bool retry_gone;   /* there is none to delete */
	bool hold_unknown; /* whether a revoke has held the task: its segment tells */
	bool task_missing; /* somebody deleted the task: only the claim is left to delete */
};

/* The task is CLAIMED then. */
struct claim *claim_new(struct tree *tree, struct worker *worker, uint64_t n, struct task *task, uint32_t run,
    struct fence fence);
/* Forgets it; the task is UNREAD then, and what becomes of it is the caller's. */
void claim_free(struct tree *tree, struct claim *claim);
struct claim *claim_numbered(const struct worker *worker, uint64_t n); /* NULL = not known */
struct node claim_node(const struct claim *claim);
/* For qsort() of pointers to claims: the lowest priority first, and within a priority the latest claim. */
int claim_compare_urgency(const void *a, const void *b);
/* Changes the phase, which is CLAIM_SENDING for a new claim, and keeps tree.frozen right. */
void claim_set_phase(struct tree *tree, struct claim *claim, enum claim_phase phase);
/* An order is there, or no longer. */
void claim_ordered(struct claim *claim, enum verb verb, bool there);
/* Reads the retry record of its task into past; when it is known another round is due. */
void claim_learn(struct tree *tree, struct claim *claim);
/* What fetch was for is known: frees it. */
void claim_fetched(struct tree *tree, struct claim *claim);
