/* SPDX-License-Identifier: Apache-2.0 */
/*
 * syscalls.h: the numbers of raw system calls. The headers of Linux 4.18 lack some, but a program that is built with
 * them must still use the calls on a newer kernel. Those numbers are the same everywhere except on Alpha and MIPS.
 */
#pragma once

#include <linux/sched.h>
#include <stdint.h>
#include <sys/syscall.h>

#ifndef SYS_clone3
#define SYS_clone3 435
#endif
#ifndef SYS_close_range
#define SYS_close_range 436
#endif
#ifndef SYS_epoll_pwait2
#define SYS_epoll_pwait2 441
#endif
#ifndef CLONE_INTO_CGROUP
#define CLONE_INTO_CGROUP (1ULL << 33)
#endif

/* The struct clone_args of Linux 5.7; see clone3(2). */
struct clone3_args {
	uint64_t flags, pidfd, child_tid, parent_tid, exit_signal;
	uint64_t stack, stack_size, tls, set_tid, set_tid_size, cgroup;
};

/* On 32-bit architectures, the calls without the suffix support only 16-bit ids. */
#ifdef SYS_setgroups32
#define SETGROUPS SYS_setgroups32
#define SETRESGID SYS_setresgid32
#define SETRESUID SYS_setresuid32
#else
#define SETGROUPS SYS_setgroups
#define SETRESGID SYS_setresgid
#define SETRESUID SYS_setresuid
#endif
