/* SPDX-License-Identifier: Apache-2.0 */
/*
 * terminate.h: sends SIGTERM to all processes of an attempt.
 *
 * When a process that reads from a pipe exits, the writers would die of SIGPIPE instead of saving their work. So the
 * pipes between the processes are opened first, and kept open until the attempt has ended. Opening and closing a pipe
 * and scanning /proc can block, so a thread does this. The functions run in the runner's loop.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "io/capture.h"

struct termination;

struct termination_conf {
	const char *inc; /* the runner's incarnation; copied */
	uint64_t mark;   /* the mark of the attempt's processes (io/process.h) */
	pid_t group;     /* process group of the main process; 0 = the main process has been reaped */
	int members;     /* from cgroup_open_members(); closed by the thread. -1 = no cgroup */
	uint64_t output_pipes[CAPTURE_STREAMS]; /* process_pipe() of the output pipes, which need not be held open */
};

/* Starts the thread. Returns NULL if it cannot be created, in which case no signal is sent. */
struct termination *termination_start(const struct termination_conf *conf);
/* Cancels the signal to the process group. Returns true if the thread had not sent it, because it is blocked. */
bool termination_cancel_group(struct termination *termination);
/* Closes the pipes and frees the termination, without waiting for the thread. termination may be NULL. */
void termination_end(struct termination *termination);
