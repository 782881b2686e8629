/* SPDX-License-Identifier: Apache-2.0 */
/*
 * drain.h: draining, in which the worker accepts no new tasks and finishes or returns those that it has.
 */
#pragma once

#include "core/model/plan.h"

struct worker;

/* The state of a local stop request (EV_STOP, or idle-exit). */
struct stop {
	bool wanted, now;       /* wanted: a stop was requested; now: it was requested twice */
	bool idle;              /* the stop was caused by idle-exit */
	int64_t deadline_ms;    /* the configured time from the request until attempts are stopped; < 0 = never */
	int64_t by_ms;          /* when the running attempts are stopped; NEVER = not scheduled */
	int64_t give_up_ms;     /* when to exit if ZooKeeper is still unreachable; 0 = not set */
	int64_t idle_exit_ms;   /* as in worker_conf */
	int64_t idle_until_ms;  /* when idle-exit takes effect; 0 = the worker is not idle */
	int64_t serve_until_ms; /* do not exit before this time, so that clients can download tasks' output files */
	enum upload_status uploads;
	int64_t upload_until_ms; /* after a deadline: when to exit without the uploads; 0 = not set */
};

/* The state of an operator's drain request, the znode R/drain/<w>. */
struct drain {
	bool wanted, busy; /* the znode must be read and watched; such a read is in flight */
	bool known;        /* the znode has been checked; no task starts before that */
	bool exists;       /* the znode exists, and the following members are valid */
	enum drain_mode mode;
	bool then_exit;
	struct task_id task; /* the only task that the worker still starts while drained; token "" = none */
	int64_t mzxid;
	int64_t end_ms;       /* the drain deadline on the local clock; NEVER = none */
	bool deadline_passed; /* the deadline has passed */
	int64_t notified_ms;  /* when the znode's watch last fired; 0 = not since connecting */
	bool time_known;      /* ahead_ms, the servers' clock minus now_ms, has been measured */
	int64_t ahead_ms;
};

void drain_stop(struct worker *worker); /* handles EV_STOP */
/* Begins a stop if the worker has had no claim for idle_exit_ms. */
void drain_idle_drive(struct worker *worker);
void drain_read_drive(struct worker *worker);
void drain_reply(struct worker *worker, const struct zk_reply *reply);
/* Estimates the servers' clock from the stat of the worker's newly created record. */
void drain_measure_clock(struct worker *worker, const struct znode_stat *stat);
/* Advances a drain that is in progress. Returns false if the worker has exited or has begun to deregister. */
bool drain_drive(struct worker *worker);
/*
 * Records that an attempt has produced an archive of output files of this size. The worker does not exit until a client
 * has had time to download it.
 */
void drain_note_files(struct worker *worker, uint64_t bytes);
