/* SPDX-License-Identifier: Apache-2.0 */
/*
 * finish.h: removes ended and returned claims from ZooKeeper. They are batched into finish transactions, each of which
 * also updates the worker's report.
 */
#pragma once

#include "core/worker/claim.h"

/*
 * The state of the finish transaction. It records results, returns claims, deletes obsolete orders, or only updates the
 * report. At most one is in flight.
 */
struct finish {
	bool busy;
	bool renews_lease; /* a commit also renews the lease: renew_allowed() was true when it was sent */
	bool unknown;      /* the reply was lost, so the transaction may or may not have been committed */
	bool verifying;    /* the report is being read to find that out */
	bool relist;       /* an operation on a znode with several claims failed, so list the claims before a retry */
	bool split_wanted; /* a claim that shares a znode with others needs one of its own */
	int64_t sent_ms;
	struct claim *items[FINISH_TASKS_MAX];
	int count;
	struct orders orders;
	int limit;     /* current maximum number of claims per transaction */
	int64_t at_ms; /* earliest time for the next transaction, after an unexpected error */
	int contested; /* consecutive transactions that failed because the report had an unexpected version */
	int64_t quarantine_at_ms; /* when the quarantined claims are retried */
};

/* ---- finish.c ---- */
void finish_drive(struct worker *worker);
void finish_reply(struct worker *worker, const struct zk_reply *reply);
/*
 * Determines from the stored report whether a transaction with a lost reply was committed. report is NULL if the
 * assignment znode is missing or unreadable.
 */
void finish_resolve_unknown(struct worker *worker, const struct rec_report *report);
/* Call this when the transaction is known never to commit. Moves its claims back to OVER. */
void finish_not_applied(struct worker *worker);
/* Reads the stored report if the outcome of the last transaction is unknown. */
void finish_verify_drive(struct worker *worker);

/* ---- quarantine.c ---- */
/* Sets aside a claim whose result cannot be recorded now, and logs why. */
void quarantine_add(struct worker *worker, struct claim *claim, const char *why);
void quarantine_drive(struct worker *worker);
void quarantine_reply(struct worker *worker, const struct zk_reply *reply);
/* Quarantines the claim, and creates the missing parent znode (such as done/<seg>) for its record of the given kind. */
void quarantine_repair(struct worker *worker, struct claim *claim, enum node_kind record);
/*
 * Quarantines the claim, and tries to delete the children of its task's znode, which zkq did not create and which
 * prevent deleting the task.
 */
void quarantine_clear(struct worker *worker, struct claim *claim);

/* ---- range.c ---- */
#define SPLITS_MAX 100 /* maximum number of claims that one transaction moves to znodes of their own */
/*
 * Returns true if the claim shares its znode with other claims (a range), and then requests a znode of its own for it.
 */
bool range_split(struct worker *worker, struct claim *claim);
/*
 * Adds to a finish transaction the operations on shared (range) znodes for the claims that it removes, and for those
 * that need a znode of their own.
 */
void range_add_finish_ops(struct worker *worker, struct zk_request *multi);
/* Updates the claims after that transaction has been committed (applied) or has failed. */
void range_apply_finish(struct worker *worker, bool applied);
