/* SPDX-License-Identifier: Apache-2.0 */
/*
 * keeper.h: kills the orphaned task processes of dead incarnations of this worker. An incarnation is one run of the
 * runner process.
 *
 * The keeper is a helper process that cleans up after earlier incarnations, and after the current one when its runner
 * dies. It keeps the runner's privileges, which the coordinator and the HTTP process give up. It also kills a hung
 * runner at the request of the coordinator.
 */
#pragma once

#include <stdbool.h>

#include "io/process_mark.h"

struct event_base;
struct helper;

/*
 * Scans once for the processes and cgroups of the incarnation inc, kills them, and stores the counts in *found. Returns
 * true if none was left.
 */
bool keeper_sweep(const char *inc, struct process_sweep *found);

/*
 * Called by the runner, whose incarnation is inc. Kills the processes of earlier incarnations that used the same state
 * directory, waiting up to a second for each, and starts the keeper. state_fd is the state directory, and must stay
 * open. calls and watchdog are passed to keeper_run(). Returns NULL with errno on failure.
 */
struct helper *keeper_start(struct event_base *base, int state_fd, const char *inc, int calls, int watchdog);
/*
 * Writes the list of incarnations that may still have processes to the state directory. Does nothing unless the last
 * write failed, or the caller sets gone because the directory has been recreated.
 */
void keeper_write_incarnations(bool gone);

/*
 * The main function of the keeper; returns the exit code.
 *
 * On the stream socket fd, the runner sends its own incarnation and then the earlier ones whose processes survived,
 * INC_MAX characters each. The packet socket calls receives the request of keeper_kill_runner(). watchdog is a pipe
 * that is hung up while no watchdog runs.
 */
int keeper_run(int fd, int calls, int watchdog);

/*
 * Called by the coordinator: asks the keeper to kill the runner and all its tasks. The socket calls becomes readable
 * when the runner has been killed, and is hung up when the keeper has exited.
 */
void keeper_kill_runner(int calls);
