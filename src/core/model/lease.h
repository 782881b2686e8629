/* SPDX-License-Identifier: Apache-2.0 */
/*
 * lease.h: how long a worker may keep running a task without proof that the task is still assigned to it (see
 * PROTOCOL.md). The lease applies to exclusive attempts, which must never run on two workers at once.
 *
 * A committed transaction that checks the worker's ephemeral live- znode proves that the worker's session was alive at
 * some time after the transaction was sent (t_send). The leader takes tasks away no earlier than lost_after after it
 * saw that znode missing. The worker may therefore let exclusive attempts run until
 *
 *     kill_by = t_send + lost_after - margin
 *     margin  = kill_time + slack + lost_after / 1000     (the last term covers clock drift)
 *     slack   = min(1 s, lost_after / 8)                  (covers a runner that is scheduled late)
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define LEASE_KILL_TIME_MS 200 /* time from SIGKILL until all processes are gone, on a loaded machine */

struct lease {
	int64_t kill_by_ms; /* end of the lease; 0 = never held */
	int64_t freeze_ms;  /* freezing begins this long before kill_by_ms: lease_freeze_time() */
};

/* Returns the safety margin of the formula above, in ms. */
int64_t lease_margin(int64_t lost_after_ms);
/* Returns the interval in ms at which a worker with exclusive tasks renews its lease: lost_after / 5. */
int64_t lease_interval(int64_t lost_after_ms);
/* Returns the time in ms that an attempt gets to freeze, which requires its disk I/O to finish: lost_after / 10. */
int64_t lease_freeze_time(int64_t lost_after_ms);
/* Returns the smallest lost_after whose lease outlasts three renewal intervals. A worker refuses to start with less. */
int64_t lease_smallest_lost_after(void);
/* Returns the end of the lease that results from a committed transaction that was sent at sent_ms. */
int64_t lease_kill_by(int64_t sent_ms, int64_t lost_after_ms);
/* Extends the lease to kill_by_ms. A lease is never shortened. */
void lease_renew(struct lease *lease, int64_t kill_by_ms);
bool lease_holds(const struct lease *lease, int64_t now_ms);
