/* SPDX-License-Identifier: Apache-2.0 */
/*
 * drain.h: the worker takes nothing new and gets rid of what it has.
 */
#pragma once

#include "core/model/plan.h"

struct worker;

/* EV_STOP. */
struct stop {
	bool wanted, now;       /* now: it came twice */
	bool idle;              /* it is wanted because of idle-exit */
	int64_t deadline_ms;    /* what still runs so long after it is stopped; < 0 = never */
	int64_t by_ms;          /* that is then */
	int64_t give_up_ms;     /* leave without ZooKeeper then; 0 = not set */
	int64_t idle_exit_ms;   /* as in worker_conf */
	int64_t idle_until_ms;  /* it leaves then; 0 = it is not idle */
	int64_t serve_until_ms; /* it stays until then, so that clients can fetch returned files */
};

/* What R/drain/<w> says. */
struct drain {
	bool wanted, busy; /* a look at it, which leaves a watch */
	bool known;        /* it has been looked at: nothing is started before */
	bool there;        /* then: */
	enum drain_mode mode;
	bool leave;
	struct task_id task; /* the worker still starts this task; token "" = none */
	int64_t mzxid;
	int64_t end_ms;  /* the deadline, on our clock; NEVER = none */
	bool over;       /* the deadline has come */
	int64_t told_ms; /* when a watch told that it is there; 0 = we have found it */
	bool time_known; /* the servers' clock was so much ahead of ours when we registered: */
	int64_t ahead_ms;
};

void drain_stop(struct worker *worker); /* EV_STOP */
/* Begins a stop if the worker has had no claim for idle_exit_ms. */
void drain_idle_drive(struct worker *worker);
void drain_read_drive(struct worker *worker);
void drain_reply(struct worker *worker, const struct zk_reply *reply);
void drain_time(struct worker *worker, const struct znode_stat *stat); /* of the own entry, made just now */
/* Gets rid of what there is, if it drains. False when the worker has gone or is going. */
bool drain_drive(struct worker *worker);
/* An attempt has returned an archive of this size. The worker stays until a client has had time to fetch it. */
void drain_note_files(struct worker *worker, uint64_t bytes);
