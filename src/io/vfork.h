/* SPDX-License-Identifier: Apache-2.0 */
/*
 * vfork.h: creates a child that shares our memory until it calls execve(2). Copying the address space, as fork(2) does,
 * would cost as much as the entire run of /bin/true.
 *
 * The creating thread is suspended until the child executes or exits, which can take forever on an unreachable file
 * server. Children are therefore created by dedicated threads, and the caller continues as soon as the child exists.
 * Only one thread may use this module.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

/*
 * Creates a child that calls run(context, outside) with all signals blocked. run must end in execve(2) or _exit(2). It
 * must not take locks, allocate, or modify memory other than to report to the parent.
 *
 * cgroup_fd is the cgroup in which the child starts, or -1. If the child could not be created there, outside is true
 * and run must join the cgroup itself. context must stay unchanged until the child has been reaped. Returns the pid, or
 * -1 with errno.
 */
pid_t vfork_run(int cgroup_fd, void (*run)(const void *context, bool outside), const void *context);
