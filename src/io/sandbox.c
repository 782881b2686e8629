/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sandbox.c: builds and installs the seccomp filter for HTTP processes.
 */
#include "config.h"

#include "io/sandbox.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "io/syscalls.h"

/* The filter assumes a little-endian 64-bit architecture. */
#if defined(__x86_64__) && defined(__LP64__)
#define ARCHITECTURE AUDIT_ARCH_X86_64
#elif defined(__AARCH64EL__) && defined(__LP64__)
#define ARCHITECTURE AUDIT_ARCH_AARCH64
#endif

#if defined(SANDBOX_DISABLED) || !defined(ARCHITECTURE)

bool
sandbox_enter(bool read_files)
{
	(void)read_files;
	errno = ENOSYS;
	return false;
}

#else

#define INSTRUCTIONS_MAX 256
#define DENY (SECCOMP_RET_ERRNO | EPERM)

static const uint32_t harmless_calls[] = {
	SYS_accept,
	SYS_accept4,
	SYS_brk,
	SYS_clock_gettime,
	SYS_clock_nanosleep,
	SYS_close,
	SYS_epoll_ctl,
	SYS_epoll_pwait,
	SYS_epoll_pwait2,
	SYS_exit,
	SYS_exit_group,
	SYS_fstat,
	SYS_futex,
	SYS_getpeername,
	SYS_getpid,
	SYS_getrandom,
	SYS_getsockname,
	SYS_getsockopt,
	SYS_gettid,
	SYS_gettimeofday,
	SYS_lseek,
	SYS_madvise,
	SYS_mmap,
	SYS_mprotect,
	SYS_mremap,
	SYS_munmap,
	SYS_newfstatat,
	SYS_ppoll,
	SYS_pread64,
	SYS_read,
	SYS_readv,
	SYS_recvfrom,
	SYS_restart_syscall,
	SYS_rt_sigaction,
	SYS_rt_sigprocmask,
	SYS_rt_sigreturn,
	SYS_sched_yield,
	SYS_setsockopt,
	SYS_shutdown,
	SYS_statx,
	SYS_timerfd_settime,
	SYS_write,
	SYS_writev,
	/* The log thread may still be starting. */
	SYS_rseq,
	SYS_set_robust_list,
#ifdef __x86_64__
	SYS_epoll_wait,
	SYS_poll,
	SYS_time,
#endif
};

struct filter {
	struct sock_filter code[INSTRUCTIONS_MAX];
	unsigned short count;
};

static void
emit(struct filter *filter, uint16_t code, uint32_t value)
{
	filter->code[filter->count++] = (struct sock_filter)BPF_STMT(code, value);
}

static void
load(struct filter *filter, size_t offset)
{
	emit(filter, BPF_LD | BPF_W | BPF_ABS, (uint32_t)offset);
}

static void
skip_unless_equal(struct filter *filter, uint32_t value, uint8_t instructions)
{
	filter->code[filter->count++] = (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, value, 0, instructions);
}

/* Emits instructions that allow a system call. They expect the call number in the BPF accumulator and preserve it. */
static void
allow(struct filter *filter, uint32_t call)
{
	skip_unless_equal(filter, call, 1);
	emit(filter, BPF_RET | BPF_K, SECCOMP_RET_ALLOW);
}

/* Like allow(), but only if (argument & mask) == value. argument is a zero-based index; only 32 bits are compared. */
static void
allow_if(struct filter *filter, uint32_t call, size_t argument, uint32_t mask, uint32_t value)
{
	skip_unless_equal(filter, call, 5);
	load(filter, offsetof(struct seccomp_data, args) + argument * sizeof(uint64_t));
	emit(filter, BPF_ALU | BPF_AND | BPF_K, mask);
	skip_unless_equal(filter, value, 1);
	emit(filter, BPF_RET | BPF_K, SECCOMP_RET_ALLOW);
	load(filter, offsetof(struct seccomp_data, nr));
}

static void
allow_calls(struct filter *filter, bool read_files)
{
	/* Allow only these commands: others, such as F_SETOWN or the ioctl TIOCSTI, can affect other processes. */
	static const uint32_t fcntl_commands[] = { F_GETFD, F_SETFD, F_GETFL, F_SETFL, F_DUPFD_CLOEXEC };

	for (size_t i = 0; i < sizeof harmless_calls / sizeof *harmless_calls; i++)
		allow(filter, harmless_calls[i]);
	for (size_t i = 0; i < sizeof fcntl_commands / sizeof *fcntl_commands; i++)
		allow_if(filter, SYS_fcntl, 1, UINT32_MAX, fcntl_commands[i]);
	allow_if(filter, SYS_ioctl, 1, UINT32_MAX, FIONREAD);
	allow_if(filter, SYS_tgkill, 0, UINT32_MAX, (uint32_t)getpid());   /* needed by abort() */
	allow_if(filter, SYS_connect, 2, UINT32_MAX, sizeof(sa_family_t)); /* AF_UNSPEC, which resets a connection */
	allow_if(filter, SYS_sendto, 5, UINT32_MAX, 0);                    /* send(), which names no peer */
	if (!read_files)
		return;
	allow_if(filter, SYS_openat, 2, O_ACCMODE | O_CREAT | O_TRUNC, O_RDONLY);
	allow(filter, SYS_inotify_add_watch);
	allow(filter, SYS_inotify_rm_watch);
}

bool
sandbox_enter(bool read_files)
{
	struct filter filter = { .count = 0 };

	/* Deny system calls of any other ABI, whose numbers have different meanings. */
	load(&filter, offsetof(struct seccomp_data, arch));
	filter.code[filter.count++] = (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ARCHITECTURE, 1, 0);
	emit(&filter, BPF_RET | BPF_K, DENY);
	load(&filter, offsetof(struct seccomp_data, nr));
	allow_calls(&filter, read_files);
	emit(&filter, BPF_RET | BPF_K, DENY);

	const struct sock_fprog program = { .len = filter.count, .filter = filter.code };
	return prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
	    syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_TSYNC, &program) == 0;
}

#endif
