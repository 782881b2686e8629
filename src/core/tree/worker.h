/* SPDX-License-Identifier: Apache-2.0 */
/*
 * worker.h: one life of a worker: its folder assign/<worker>.<inc> with its claims and its report, its session
 * live-<r>, and its record.
 *
 * Read once in the order listing, report, session, record; afterwards the report is read again whenever it changes, and
 * the session is watched. Which claims are resolved stands in the report; the folder is listed again only when the
 * outcome of a transaction in it is unknown.
 */
#pragma once

#include "core/tree/claim.h"
#include "core/tree/tree.h"

struct worker_rules;

enum live {
	LIVE_UNREAD,
	LIVE_THERE,
	LIVE_MISSING
};

struct worker {
	struct place_worker place;                   /* the first member: what placing knows of it */
	char key[WORKER_NAME_MAX + 1 + INC_MAX + 1]; /* "<worker>.<inc>" */
	char name[WORKER_NAME_MAX + 1];
	char inc[INC_MAX + 1];
	UT_hash_handle hh, by_name;
	struct worker *namesake; /* the next life with the same name */
	struct read *list, *report, *live_read, *record;
	struct read *drain, *drain_result; /* of leader/pinned.c, or NULL; they are freed with the worker */
	bool in_tree;                      /* in the listing of assign at hand */
	bool listed, reported;             /* these parts of it have been read once; */
	bool read_once;                    /* ... all of it has */
	bool closed;                       /* it may not be listed, and never was */
	bool record_read, bad_said, gone;
	/* the report */
	int32_t version;
	int64_t lost_after_ms;
	uint32_t r;
	uint32_t r_listed; /* of the session that its last listing shows; 0 = none */
	uint64_t low;
	struct range *done;
	int done_count;
	uint64_t returned_total, returned_base; /* base: total when all claims were last compared */
	uint64_t *returned;
	int returned_count;
	struct range unstarted[UNSTARTED_MAX];
	int unstarted_count;
	int slots, in_use;
	double run_seconds; /* of a task, on average; 0 = not known */
	bool draining;
	bool unfit;                         /* takes as little, for a reason of its own */
	bool future;                        /* ... which may be that its report is from there */
	struct streak streaks[STREAKS_MAX]; /* place.streaks */
	char streak_queues[STREAKS_MAX][QUEUE_NAME_MAX + 1];
	bool doubted;          /* its report tells of claims that were never given to it */
	struct tally *tallies; /* what it said of each queue; NULL before the first report */
	int tally_count;
	/* the session */
	enum live live;
	bool loss_seen;   /* its report was read, at lost_version, after its session was found gone */
	bool sight_stale; /* lost_version was refused: the report must be read first */
	int32_t lost_version;
	int64_t lost_since_ms;
	uint32_t sight_mark; /* report->sent when live- was found missing */
	bool lost_said;
	/* the record */
	bool record_known; /* it belongs to this life of the worker */
	char (*queues)[QUEUE_NAME_MAX + 1];
	struct labels labels;
	char *features;
	struct amounts resources;
	char location[LOCATION_MAX + 1];
	/* claims */
	struct claim *claims; /* hash by n */
	uint64_t next_n;
	uint32_t unresolved;
	uint32_t release_ordered;
	struct node *strays; /* orders without a claim, found by the last listing */
	int stray_count;
	bool unsettled;                      /* an outcome is unknown: list, then read the report */
	uint32_t settle_list, settle_report; /* sent counts that their answers must exceed */
	bool settle_listed;
	int refs; /* pending transactions that point here */

	/* input of a placement round, which the leader sets; all zero for an observer */
	bool assigning;             /* a transaction that assigns tasks to it is pending */
	enum rc refused;            /* why ZooKeeper refused the last such transaction; RC_OK = it did not */
	int64_t not_before_ms;      /* it gets no tasks before this time */
	struct worker_rules *rules; /* see tree.worker_rules_size */

	struct claim *picked[MULTI_TASKS_MAX]; /* by the round at hand */
	int picked_count;
	/* waiting.c: what will be free next; by priority, the least room that a task of it or a higher one waits for */
	int64_t free_next, next_room[PRIORITY_MAX + 1];
};

/* What a report said of one queue. */
struct tally {
	char queue[QUEUE_NAME_MAX + 1];
	uint64_t done, failed;
};

/* The listing of all of them, of tree.worker_list. */
void worker_all_listed(struct tree *tree, struct read *read, const struct zk_reply *reply);
void worker_forget(struct tree *tree, struct worker *worker);
void worker_forget_numbers(struct tree *tree);
void worker_notify(struct tree *tree, const struct node *node);
/* An outcome in this folder is unknown: reads listing and report again, in this order. */
void worker_settle(struct tree *tree, struct worker *worker);
/* ZooKeeper has refused lost_version. Sets sight_stale until the report has been read again. */
void worker_reread(struct tree *tree, struct worker *worker);
/*
 * A transaction that points here is answered: ends the claims that were reported as resolved meanwhile. Frees the
 * worker when it is gone and this was the last.
 */
void worker_release(struct tree *tree, struct worker *worker);
/* One of the lives with this name, from which worker.namesake leads to the others; NULL = there is none. */
struct worker *worker_named(const struct tree *tree, const char *name);
/* By "<worker>.<inc>"; NULL = not known. */
struct worker *worker_keyed(const struct tree *tree, const char *key);
/*
 * Why the dispatcher that leads gives it nothing, as only that one knows; NULL = it does, or its znodes tell. For who
 * only looks.
 */
const char *worker_excluded(const struct tree *tree, const struct worker *worker);
/* Whether the last report of the claim's worker lists it as waiting for a slot. */
bool worker_reports_unstarted(const struct claim *claim);
/* live- was found missing. */
void worker_missing(struct tree *tree, struct worker *worker);
