/* SPDX-License-Identifier: Apache-2.0 */
/*
 * state.h: what a worker's coordinator knows; private to the files of its step function. Those above call those below.
 *
 *	worker.c	events in, and in which order the others look at the state after each
 *	drain.c		nothing new is taken, what there is leaves: the worker is stopped, or somebody wants it so;
 *			deregister.c: it goes
 *	register.c	being known to the leader, again after every lost session
 *	pause.c		paused attempts are resumed or killed
 *	recover.c	claims of earlier lives of this worker handed back
 *	listing.c	own folder listed, claims compared
 *	fetch.c		what must be read before a claim can start
 *	start.c		the next start chosen
 *	finish.c	results and returned claims leave in batches; quarantine.c: those that cannot
 *	queue_hooks.c	the hooks of queues, which results need
 *	outcome.c		what the end of an attempt means
 *	progress.c	what running tasks say of themselves
 *	order.c		what the leader wants of claims that it has given
 *	range.c		claims of many tasks in one znode
 *	report.c	what the leader is told
 *	health.c	whether it is fit to take tasks; failure_streak.c: whether those of some class fail here, all of
 *			them and at once
 *	renew.c		the lease
 *	claim.c		the list of claims, and the ways of each through its states
 *	capacity.c	what the worker has, and what of it is taken
 *	payload.c	tasks and batches, as read
 *	step.c		time, the beginning of a transaction
 *
 * After each event every file looks at the state and asks for what is wanted and not under way; a reply only clears
 * what was under way. So a lost reply costs a repetition and nothing else.
 */
#pragma once

#include "core/util/rng.h"
#include "core/worker/capacity.h"
#include "core/worker/claim.h"
#include "core/worker/drain.h"
#include "core/worker/finish.h"
#include "core/worker/queue_hooks.h"
#include "core/worker/recover.h"
#include "core/worker/register.h"
#include "core/worker/report.h"
#include "core/worker/step.h"

struct worker {
	/* the step under way */
	int64_t now_ms, wall_ms;
	struct plan *plan;
	int64_t pause_ms; /* the next one: see step_pause() */

	/* who it is */
	char *name;
	char inc[INC_MAX + 1];  /* told by the runner */
	uint32_t r;             /* registrations asked for so far: the last one is live-<r> */
	struct rec_worker self; /* its record, but for inc, r and at; strings are owned; queues NULL = not told yet */
	char log_token[LOG_TOKEN_MAX + 1]; /* "" = none */
	char keys[KEY_MARKS_MAX];
	int keys_turn; /* so often they were set */
	int64_t lost_after_ms;
	struct rng rng;

	struct {
		bool there;
		struct process_id process; /* strings owned */
		int64_t seen_ms;           /* last sign of life */
		int64_t ping_ms;           /* FX_PING out since; 0 = none */
		bool ping_noted;
	} runner;
	struct {
		uint64_t arg; /* of the FX_PROBE that is out, 0 = none */
		uint64_t count;
	} probe;

	bool connected;
	int64_t session;
	struct registration reg;
	struct holder holder;
	struct {
		bool there;
		int32_t version;
		uint32_t r; /* registration that wrote the report in it */
	} folder;           /* assign/<w>.<inc> */
	struct lease lease;
	struct {
		int64_t sent_ms; /* when the last committed one was sent */
		bool busy;
	} proof; /* of being alive */

	struct claims claims;
	struct capacity capacity;
	struct {
		bool wanted, busy;
		bool done;      /* once since this registration */
		int64_t at_ms;  /* not before */
		uint32_t sight; /* number of the last one */
		/* The worker's lease when the pending listing was requested, and the same for the last compared one. */
		struct lease pending_lease, lease;
	} listing;
	struct orders orders;
	bool orders_unread; /* some claim may have an order whose data must be read */
	struct {
		bool wanted;   /* some claim wants something read */
		int busy;      /* in flight */
		int64_t at_ms; /* not before: pause after an odd refusal */
	} reading;
	struct {
		struct batch **list; /* the most recently used last */
		int count, room;
		uint64_t ids;
	} batches;
	struct {
		struct class_known **list;
		int count, room;
	} classes;
	struct {
		struct queue_hooks **list;
		int count, room;
	} queue_hooks;
	struct {
		uint32_t round;
		int64_t mark_at_ms; /* not before: pause after an odd refusal */
		/* less urgent claims wait until then for those being read, 0 = there are none */
		int64_t urgent_until_ms;
		/* when it is looked again whether a claim is too late to start; 0 = there is none to look at */
		int64_t late_ms;
	} starting;
	struct {
		bool wanted; /* some claim has message_due */
		bool busy;
		uint64_t claims[PROGRESS_MAX]; /* in the multi under way */
		int count;
		int64_t at_ms; /* the next multi not before */
	} progress;
	struct finish finish;

	struct resolved resolved;
	struct reports report;
	struct ev_load load;
	struct health health;

	bool draining; /* takes nothing new, for either reason: */
	struct stop stop;
	struct drain drain;
	bool exited;
	struct recovery earlier;

	struct {
		uint64_t started, finished, returned, revoked;
	} total;
	struct histogram wait; /* from the first sight of a claim to its start */
};
