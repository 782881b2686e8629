/* SPDX-License-Identifier: Apache-2.0 */
/*
 * attach.h: connects a coordinator that the service manager has started to its runner, through a Unix socket. The
 * runner passes a descriptor of its own executable, and the coordinator executes that file. Both processes therefore
 * run the same build, even after an upgrade.
 *
 * This handshake is the only exchange between different builds, so its format must never change. The runner sends one
 * message: either a zero byte with the descriptor of its executable and up to two sockets, or a text that explains why
 * the coordinator is refused.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#define ATTACH_SOCKETS 2 /* number of sockets passed to a coordinator: one to the keeper, one to the watchdog */

/*
 * Listens at path, replacing a stale socket that a dead runner has left. Returns the listening socket, or -1 with a
 * static error message in *why.
 */
int attach_listen(const char *path, const char **why);
/*
 * Accepts a connection from a coordinator that runs as root, as the runner's user or as the worker's service user
 * (WORKER_USER), and passes the executable and the sockets to it. If refusal is not NULL, that text is sent instead and
 * the connection is closed. Returns the connected socket and sets *peer to the coordinator's pid, or returns -1.
 */
int attach_accept(int listener, const char *refusal, const int sockets[ATTACH_SOCKETS], pid_t *peer);
/*
 * Sends SIGKILL to the coordinator that was accepted last, unless another process has reused its id. Returns
 * false if it has ended or is in another PID namespace.
 */
bool attach_kill_peer(void);

/*
 * Connects to the runner at path and replaces this process with the runner's executable. argument is inserted before
 * the arguments in argv. The connection becomes descriptor 3, and the received sockets become descriptors 4 and 5.
 * Retries for ten seconds while the runner starts or an earlier coordinator exits. Returns only on failure, which has
 * been logged; the return value is the exit code.
 */
int attach_exec(const char *path, const char *argument, char **argv);
/* Returns the pid of the process at the other end of the socket fd, or 0 if it is unknown. */
pid_t attach_peer(int fd);
