/* SPDX-License-Identifier: Apache-2.0 */
/*
 * deadlines.h: the deadlines of one attempt: its time limit, its kill grace, the lease and the pause limit. The
 * worker's watchdog process executes these rules, and so does the simulator.
 *
 *     ACTIVE ──the lease is about to end──▶ FREEZING ──all processes are frozen──▶ PAUSED ──thaw──▶ ACTIVE
 *        │                                     │                                      │
 *        │ grace over, or the lease ends       │ stopped, or the lease ends           │ stopped, or pause limit
 *        └─────────────────────────────────────┴──────────────▶ KILLED ◀──────────────┘
 *
 * Invariant: an exclusive attempt is PAUSED or KILLED from the end of a lease until a thaw. To preserve it, the caller
 * must run deadlines_next() for every attempt under the old lease before it adopts a renewed one: a new registration
 * renews the lease even if the claims have been revoked.
 *
 * All times are milliseconds of the boot-time clock.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "core/model/lease.h"

enum run_state {
	RUN_ACTIVE,
	RUN_FREEZING,
	RUN_PAUSED,
	RUN_KILLED
};

/* What the caller must do to the processes of the attempt. */
enum deadline_action {
	DEADLINE_NONE,
	DEADLINE_TIMEOUT,    /* the time limit is reached: send SIGTERM */
	DEADLINE_FREEZE,     /* start freezing */
	DEADLINE_PAUSED,     /* report that the attempt is paused */
	DEADLINE_KILL,       /* the attempt was stopped, and its grace time is over: send SIGKILL */
	DEADLINE_KILL_LEASE, /* the attempt has no lease and cannot stay paused: send SIGKILL */
};

struct deadlines {
	enum run_state state;
	bool exclusive;
	int64_t started_at_ms;
	int64_t grace_ms;       /* from the time limit to SIGKILL */
	int64_t pause_limit_ms; /* longest pause; 0 = the attempt is killed instead of paused when the lease ends */
	int64_t timeout_at_ms;  /* INT64_MAX = no time limit, or it has been reached */
	int64_t kill_at_ms;     /* end of the kill grace; INT64_MAX = it is not being stopped */
	int64_t paused_at_ms;   /* FREEZING, PAUSED: when freezing began */
	int64_t frozen_by_ms;   /* FREEZING: the attempt is killed unless frozen by this time, the end of its lease */
	int64_t paused_ms;      /* total of the pauses that have ended, by a thaw or a kill */
};

/*
 * Returns the deadlines of an attempt that has no process yet. Such an attempt is killed, never paused. exclusive means
 * that the attempt may run only while the worker has a lease (lease.h).
 */
struct deadlines deadlines_new(bool exclusive);
/*
 * Records the start of the process. time_limit_ms 0 = none. grace_ms is the time from SIGTERM to SIGKILL at the time
 * limit. Pass pause_limit_ms 0 if the process cannot be frozen.
 */
void deadlines_start(struct deadlines *deadlines, int64_t now_ms, int64_t time_limit_ms, int64_t grace_ms,
    int64_t pause_limit_ms);
/*
 * Replaces the time limit, which counts from the start, without pauses; 0 = none. Returns false and changes nothing if
 * the attempt is already being stopped.
 */
bool deadlines_set_limit(struct deadlines *deadlines, int64_t time_limit_ms);
/* Orders a kill at kill_at_ms, or keeps an earlier one. A freezing or paused attempt is killed at once. */
void deadlines_stop(struct deadlines *deadlines, int64_t kill_at_ms);
/*
 * Advances the state and returns the next action; call it until it returns DEADLINE_NONE. frozen: whether all processes
 * are frozen; it matters in state RUN_FREEZING only.
 */
enum deadline_action deadlines_next(struct deadlines *deadlines, const struct lease *lease, int64_t now_ms,
    bool frozen);
/* Returns when deadlines_next() has to be called again, or INT64_MAX. In RUN_FREEZING, also call it once frozen. */
int64_t deadlines_wake(const struct deadlines *deadlines, const struct lease *lease);
/*
 * Resumes a paused attempt. lease is the lease that the worker held when it verified that the task is still assigned to
 * it. Returns true if the caller must thaw the processes, and false if the attempt is not paused, is due to be killed,
 * or that lease is over or about to end.
 */
bool deadlines_thaw(struct deadlines *deadlines, const struct lease *lease, int64_t now_ms);
