/* SPDX-License-Identifier: Apache-2.0 */
/*
 * watchdog.h: the process that enforces the lease, time limits, kill graces and pause limits of all attempts, by the
 * rules of core/model/deadlines.h. Only this process freezes and thaws attempts.
 *
 * The watchdog must never wait for a task or a disk. It uses only its sockets, cgroup files, signals and the bounded
 * search of strays.h. It reports what it did to the runner, which writes the log.
 *
 *     coordinator ──lease, ping──▶ watchdog
 *                                   ▲    │
 *                            orders │    ▼ reports
 *                                   runner
 *
 * The coordinator sends the lease directly, so tasks do not depend on the runner being responsive. If the watchdog dies
 * or hangs, the runner kills the tasks (watchdog_client.h).
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "core/model/lease.h"

enum watchdog_kind {
	/* Orders from the runner about attempt n. Each comment lists the members that are used. */
	WATCHDOG_ADD,     /* it starts at at_ms: exclusive, group, only_uid, lease, time_limit_ms, grace_ms */
	WATCHDOG_STARTED, /* the main process exists: pid, pause_limit_ms */
	WATCHDOG_REAPING, /* the main process has ended and is about to be reaped, so its pid must not be signaled */
	WATCHDOG_STOP,    /* kill the attempt at at_ms, or at once if it is paused */
	WATCHDOG_THAW,    /* resume the paused attempt if lease is still valid */
	WATCHDOG_LIMIT,   /* replace its time limit: time_limit_ms */
	/* Forget the attempt, because all its processes are gone. If group is set, answer with WATCHDOG_RELEASED. */
	WATCHDOG_REMOVE,
	WATCHDOG_PING, /* answer with WATCHDOG_PONG and the same n, after all earlier reports */
	/* Reports from the watchdog about attempt n. */
	WATCHDOG_TIMEOUT,       /* the time limit is reached, and the kill grace has begun */
	WATCHDOG_PAUSED,        /* the attempt is frozen; repeated when a thaw is refused */
	WATCHDOG_RESUMED,       /* the attempt was thawed: paused_ms; at_ms is when its time limit ends, or INT64_MAX */
	WATCHDOG_LIMIT_SET,     /* time_limit_ms is in effect; at_ms as for WATCHDOG_RESUMED */
	WATCHDOG_LIMIT_REFUSED, /* the limit was not changed, because the attempt is already being stopped */
	WATCHDOG_KILLED,        /* killed after its grace period, or stopped while paused: paused_ms */
	WATCHDOG_FENCED,        /* the attempt was killed because the lease expired: paused_ms; pid, see below */
	/*
	 * The watchdog will not touch the cgroup group again. reusable is set if it never froze or killed that cgroup,
	 * so that another task can use it.
	 */
	WATCHDOG_RELEASED,
	WATCHDOG_PONG,
};

/* A message between the runner and the watchdog; it has no padding. Times are on the boot-time clock. */
struct watchdog_message {
	enum watchdog_kind kind;
	pid_t pid;      /* the main process; in the report of a kill, a stray process that prevented a pause, or 0 */
	uint64_t n;     /* claim number of the attempt */
	uint64_t group; /* number of its cgroup; 0 = none */
	uid_t only_uid; /* see struct process_family */
	int16_t exclusive, reusable;
	struct lease lease;
	int64_t at_ms;
	int64_t time_limit_ms, grace_ms, pause_limit_ms;
	int64_t paused_ms; /* total time for which the attempt has been paused */
};

/*
 * Runs the watchdog of the incarnation inc until the runner hangs up, and returns the exit code. runner: a stream
 * socket. coordinator: a packet socket; it may be a closed descriptor, as in tests.
 */
int watchdog_run(const char *inc, int runner, int coordinator);

/* For the coordinator: sends a renewed lease, which the watchdog acknowledges with one byte if ping is set. */
void watchdog_send_lease(int fd, const struct lease *lease, bool ping);
