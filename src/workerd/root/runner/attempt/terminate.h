/* SPDX-License-Identifier: Apache-2.0 */
/*
 * terminate.h: sends SIGTERM to all processes of an attempt.
 *
 * When a process that reads from a pipe exits, the writers would die of SIGPIPE instead of saving their work. So the
 * pipes between the processes are opened first, and kept open until the attempt has ended. Opening and closing a pipe
 * can block, so a thread does this. The functions run in the runner's loop.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "io/capture.h"
#include "workerd/root/watchdog/strays.h"

struct termination;

struct termination_conf {
	struct process_family family;
	int members; /* the cgroup's process list, from cgroup_open_members(); the thread closes it. -1 = no cgroup */
	/*
	 * Inode numbers (process_pipe()) of the stdout and stderr pipes. The runner reads those, so they need not be
	 * held open.
	 */
	uint64_t output_pipes[CAPTURE_STREAMS];
};

/* Starts the thread. Returns NULL if it cannot be created, in which case no signal is sent. */
struct termination *termination_start(const struct termination_conf *conf);
/*
 * Prevents the thread from signaling the process group later. Returns true if it had not done so yet, typically because
 * it is blocked; the caller can then send the signal itself.
 */
bool termination_cancel_group(struct termination *termination);
/* Closes the pipes and frees the termination, without waiting for the thread. termination may be NULL. */
void termination_end(struct termination *termination);
