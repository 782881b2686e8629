/* SPDX-License-Identifier: Apache-2.0 */
/*
 * kernel.c: checks for the system calls that have no fallback.
 */
#include "config.h"

#include "io/kernel.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <stdbool.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "io/thread_call.h"

#define THREAD_STACK (256 * 1024)

static bool
close_if_open(int fd)
{
	return fd >= 0 && close(fd) == 0;
}

static void *
do_nothing(void *context)
{
	return context;
}

const char *
kernel_find_missing_call(void)
{
	struct rlimit limit;
	struct __user_cap_header_struct header = { .version = 0 };
	const struct __user_cap_data_struct capabilities[_LINUX_CAPABILITY_U32S_3] = { { 0 } };
	siginfo_t info;
	int value, ends[2];

	if (getrandom(&value, sizeof value, GRND_NONBLOCK) < 0 && errno != EAGAIN)
		return "getrandom";
	if (!close_if_open(memfd_create("probe", MFD_CLOEXEC)))
		return "memfd_create";
	if (!close_if_open(timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC)))
		return "timerfd_create";
	if (!close_if_open(eventfd(0, EFD_CLOEXEC)))
		return "eventfd2";
	if (!close_if_open(epoll_create1(EPOLL_CLOEXEC)))
		return "epoll_create1";
	if (prlimit(0, RLIMIT_LOCKS, NULL, &limit) != 0)
		return "prlimit64";
	if (prctl(PR_GET_CHILD_SUBREAPER, &value, 0, 0, 0) != 0)
		return "prctl";
	if (pipe2(ends, O_CLOEXEC) != 0 || !close_if_open(ends[0]) || !close_if_open(ends[1]))
		return "pipe2";
	if (waitid(P_PID, (id_t)getpid(), &info, WEXITED | WNOHANG) != 0 && errno != ECHILD)
		return "waitid";
	if (wait4(getpid(), NULL, WNOHANG, NULL) < 0 && errno != ECHILD)
		return "wait4";
	/* Only root changes capabilities. The kernel rejects version 0 before it changes anything. */
	if (geteuid() == 0 && syscall(SYS_capset, &header, capabilities) != 0 && errno != EINVAL)
		return "capset";
	/* glibc creates threads with clone3, and falls back to clone only after ENOSYS. */
	if (!thread_start(do_nothing, NULL, THREAD_STACK))
		return "clone3 or clone";
	return NULL;
}
