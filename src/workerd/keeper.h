/* SPDX-License-Identifier: Apache-2.0 */
/*
 * keeper.h: ends what dead lives of this worker have left running: those before this one, and this one when its runner
 * dies.
 *
 * For that a process stands beside the runner, the keeper. It has the runner's rights, which coordinator and HTTP
 * process lack. It also kills the runner when a coordinator finds that it hangs, and scans /proc for the watchdog.
 */
#pragma once

#include <stdbool.h>

#include "io/process.h"

struct event_base;
struct helper;

#define HELPER_KEEPER "--keeper"

/* Looks once for processes and control groups of the life inc, and kills them. True when there are none (any more). */
bool keeper_sweep(const char *inc, struct process_sweep *found);

/*
 * For the runner, whose life is inc: ends earlier lives with the same state directory, waiting a second for each, and
 * starts the keeper. state_fd: the directory, borrowed for ever. calls: a socket pair whose end 0 goes to keeper_run().
 * watchdog_pid: returns the pid of the current watchdog, or 0. Returns NULL with errno on failure.
 */
struct helper *keeper_start(struct event_base *base, int state_fd, const char *inc, const int calls[2],
    pid_t (*watchdog_pid)(void));
/* Writes the list of lives again if it is not in the state directory: gone tells that it cannot be there any more. */
void keeper_write_incarnations(bool gone);

/*
 * The keeper itself. fd: a socket to the runner, which says its own life first, then earlier ones that did not die at
 * once: of INC_MAX characters each. calls: a packet socket on which it receives the mark (uint64_t) of processes to
 * kill, the pid of each new watchdog, or 0 for keeper_kill_runner(). Returns the exit code.
 */
int keeper_run(int fd, int calls);

/*
 * For a coordinator: has the keeper kill the runner and all that it runs. The socket becomes readable when the runner
 * has been killed, and is hung up when the keeper has exited.
 */
void keeper_kill_runner(int calls);
