/* SPDX-License-Identifier: Apache-2.0 */
/*
 * coordinators.h: provides the runner with a coordinator (coordinator.h). The runner either starts one as a child, or
 * accepts one that connects to its Unix socket. There is at most one coordinator at a time, and it can be replaced
 * while tasks run.
 *
 *     zkq-worker                      zkq-worker --runner=SOCKET      zkq-worker --attach=SOCKET
 *       runner ── coordinator           runner <──────────────────────── coordinator
 *            ├─── HTTP process               ├─── HTTP process
 *            ├─── watchdog                   ├─── watchdog
 *            └─── keeper                     └─── keeper
 *
 * States of a runner with a socket:
 *
 *     ALONE <──the coordinator attaches, restarts or dies──> ATTACHED ──drained──> the runner exits
 *       ├──none attaches for a few seconds──> the runner starts its own coordinator, until another one attaches
 *       └──SIGTERM──> the runner starts its own coordinator, which drains the worker
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

struct event_base;
struct runner;

/*
 * Starts a coordinator or, if worker_options.runner is set, listens on that socket for one. Each coordinator receives
 * the sockets keeper_fd and watchdog_fd. attached is called when a separately started coordinator has connected. That
 * coordinator has just read the configuration files, so the runner should reread them too. Returns false with errno if
 * a system call fails.
 */
bool coordinators_begin(struct event_base *base, struct runner *runner, int keeper_fd, int watchdog_fd,
    void (*attached)(void));
/* Call the first function when a message from the coordinator arrives, and the second when it disconnects. */
void coordinators_on_message(void);
void coordinators_detached(void *context);
/* Call this when the worker must stop. If there is no coordinator, the runner starts one to drain the worker. */
void coordinators_stop(void);
/*
 * Call this when the worker is exiting and no task is left. No further coordinator is started or accepted. The current
 * one may still be closing its ZooKeeper session.
 */
void coordinators_disable(void);
/* Sends SIGKILL to the coordinator if it is a child of the runner. */
void coordinators_kill(void);
/* Returns the pid of the coordinator that the runner has started, or 0 if there is none. */
pid_t coordinators_pid(void);
/* Call this when the process coordinators_pid() has been reaped; status is that of wait(2). */
void coordinators_ended(int status);
/* Frees the state of this module, and removes the Unix socket. */
void coordinators_end(void);
