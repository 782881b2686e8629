/* SPDX-License-Identifier: Apache-2.0 */
/*
 * state.h: the state of a worker's coordinator, private to the files of its step function. Each file calls only files
 * below it in this list.
 *
 *     worker.c          dispatches events, and runs the other files after each one
 *     drain.c           drains the worker after a stop or an operator's request; deregister.c then removes it
 *     register.c        registers the worker, again after every lost session
 *     log_tokens.c      publishes the tokens for reading task output
 *     pause.c           resumes or kills paused attempts
 *     recover.c         returns the claims of earlier incarnations
 *     listing.c         lists the assignment znode and compares it with the known claims
 *     fetch.c           reads the data that a claim needs before it can start
 *     start.c           selects the next claim to start
 *     finish.c          records results and returns claims in batches; quarantine.c retries those that fail
 *     queue_hooks.c     caches the hooks of queues, which results need
 *     outcome.c         decides whether a task ends or is retried
 *     progress.c        publishes the progress messages of running tasks
 *     order.c           executes the leader's orders for claims
 *     range.c           handles znodes that hold a range of claims
 *     report.c          builds the report to the leader
 *     health.c          decides whether the worker is healthy
 *     failure_streak.c  detects jobs and commands whose tasks all fail on this worker
 *     renew.c           renews the lease
 *     claim.c           the list of claims and their state machine
 *     capacity.c        accounts for slots and resources
 *     payload.c         caches tasks and batches
 *     step.c            helpers for time and transactions
 *
 * After each event, the *_drive() function of every file examines the state, and sends the requests that are needed
 * ("wanted") and not already in flight ("busy"). A reply only clears the in-flight flag and updates the state. A lost
 * reply therefore costs nothing more than a repeated request.
 */
#pragma once

#include "core/model/restore_check.h"
#include "core/util/rng.h"
#include "core/worker/capacity.h"
#include "core/worker/claim.h"
#include "core/worker/drain.h"
#include "core/worker/finish.h"
#include "core/worker/log_tokens.h"
#include "core/worker/queue_hooks.h"
#include "core/worker/recover.h"
#include "core/worker/register.h"
#include "core/worker/report.h"
#include "core/worker/step.h"

struct worker {
	/* The current step. */
	int64_t now_ms, wall_ms;
	struct plan *plan;
	int64_t pause_ms; /* the next retry delay; see step_pause() */

	/* The worker's identity. */
	char *name;
	char inc[INC_MAX + 1]; /* the incarnation, which identifies this run of the worker; reported by the runner */
	uint32_t r;            /* number of the latest registration, whose znode is live-<r> */
	/* The worker's record, except for inc, r and at. Its strings are owned. queues is NULL until they are known. */
	struct rec_worker self;
	struct log_tokens log_tokens;
	char keys[KEY_FINGERPRINTS_MAX];
	int keys_version; /* incremented whenever keys changes */
	int64_t lost_after_ms;
	struct rng rng;

	struct {
		bool exists;
		struct process_id process; /* the runner process; its strings are owned */
		int64_t seen_ms;           /* time of the last event from the runner or the watchdog */
		int64_t ping_ms;           /* when the unanswered FX_PING was sent; 0 = none */
		bool ping_logged;
	} runner;
	struct {
		uint64_t arg; /* identifies the pending check whether a process is dead (FX_PROBE); 0 = none */
		uint64_t count;
	} probe;

	bool connected; /* set only once the restore check of the connection has passed */
	int64_t session;
	struct restore_check restore;
	struct {
		bool busy;                /* from a restore of ZooKeeper until the next listing of the claims */
		int64_t at_ms;            /* when the last restore was noticed */
		struct resolved resolved; /* while busy: the claims that may have run since the copy was made */
	} reload;
	struct registration reg;
	struct holder holder;
	struct {
		bool exists;
		int32_t version;
		uint32_t r; /* the registration that wrote the stored report */
		/* the assignment znode, assign/<w>.<inc>: its data is the report, and its children are the claims */
	} assignment;
	struct lease lease;
	struct {
		int64_t sent_ms; /* when the last committed renewal was sent */
		bool busy;
	} renewal; /* lease renewals */

	struct claims claims;
	struct capacity capacity;
	struct {
		bool wanted, busy;
		bool done; /* a listing has been processed since the current registration */
		/* ZooKeeper may have forgotten the claims of running attempts, so the lease waits for a listing. */
		bool withholds_lease;
		int64_t at_ms;     /* earliest time for the next listing of the assignment znode */
		uint32_t sequence; /* sequence number of the last listing */
		/*
		 * Copies of the worker's lease from when the listing in flight was requested, and from when the last
		 * processed one was. pause.c resumes attempts only on a listing whose lease is still valid.
		 */
		struct lease pending_lease, lease;
	} listing;
	struct orders orders;
	bool orders_unread; /* a claim may have an order whose data must be read */
	struct {
		bool wanted;   /* a claim needs data that has not been requested */
		int busy;      /* number of reads in flight */
		int64_t at_ms; /* earliest time for the next read, after an unexpected error */
	} reading;
	struct {
		struct batch **list; /* ordered by last use, most recent last */
		int count, room;
		uint64_t ids;
		batch_decode_fn *decode;
	} batches;
	struct {
		struct cached_class **list;
		int count, room;
	} classes;
	struct failure_streaks streaks;
	struct {
		struct queue_hooks **list;
		int count, room;
	} queue_hooks;
	struct {
		uint32_t round;
		int64_t mark_at_ms; /* after an unexpected error, the earliest time for marking a claim as started */
		/*
		 * Until this time, claims wait for higher-priority claims that are still being read; 0 = there are
		 * none.
		 */
		int64_t urgent_until_ms;
		/* When to check the start-by deadlines next; 0 = no claim has one. */
		int64_t late_ms;
		bool notifications; /* a READY claim may be a notification; saves a search in every step */
	} starting;
	struct {
		bool wanted; /* a claim has a progress message that is not written yet */
		bool busy;
		uint64_t claims[PROGRESS_MAX]; /* the claim numbers in the transaction in flight */
		int count;
		int64_t at_ms; /* earliest time for the next transaction */
	} progress;
	struct finish finish;

	struct resolved resolved;
	struct reports report;
	struct ev_load load;
	struct health health;

	bool draining; /* the worker accepts no new tasks, because of stop or drain */
	struct stop stop;
	struct drain drain;
	bool exited;
	struct recovery recovery;

	struct histogram wait; /* time from first listing a claim until its start */
};
