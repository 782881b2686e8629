/* SPDX-License-Identifier: Apache-2.0 */
/*
 * vfork.c: a pool of threads that create children with CLONE_VM and CLONE_VFORK.
 */
#include "config.h"

#include "io/vfork.h"

#include <errno.h>
#include <sched.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "io/syscalls.h"
#include "io/thread_call.h"

#define CHILD_STACK (64 * 1024) /* enough for a path buffer and a few calls before execve(2) */
#define THREAD_STACK (CHILD_STACK + 64 * 1024)

/*
 * A thread that creates children. The structure is in a MAP_SHARED mapping, so that the child can write to it even when
 * it has a copy of our memory, as under valgrind and on some architectures.
 */
struct spawn_thread {
	struct spawn_thread *next;
	atomic_bool busy; /* the current child has not yet executed or exited */
	sem_t requested, started;
	int cgroup_fd;
	void (*run)(const void *context, bool outside);
	const void *context;
	uint32_t round;          /* serial number of the current request */
	_Atomic uint64_t result; /* round in the high 32 bits; in the low 32 bits the pid, 0 if pending, or -errno */
};

/* The arguments of a child. They are on the creating thread's stack, which is stable while the child shares it. */
struct child_start {
	struct spawn_thread *thread;
	uint32_t round;
	void (*run)(const void *context, bool outside);
	const void *context;
	bool outside;
};

static struct spawn_thread *threads;

/* Weak reference, non-NULL only in builds with AddressSanitizer. */
extern void __asan_unpoison_memory_region(volatile void *bytes, size_t size) __attribute__((weak));

/*
 * Reports the child's pid, or -errno, to vfork_run(). The child calls this first, so that the caller need not wait for
 * the exec. The creating thread calls it again, in case the child was killed before that. Only the first report of the
 * current round counts, because a child with copied memory may report late.
 */
static void
notify_parent(const struct child_start *start, int pid)
{
	uint64_t pending = (uint64_t)start->round << 32;

	atomic_compare_exchange_strong(&start->thread->result, &pending, pending | (uint32_t)pid);
	sem_post(&start->thread->started);
}

static int
child_main(void *context)
{
	const struct child_start *start = context;

	notify_parent(start, getpid());
	start->run(start->context, start->outside);
	_exit(127);
}

/*
 * Creates the child directly in its cgroup with clone3(2), which glibc does not wrap. Returns the pid, or -1 with
 * errno.
 */
static pid_t
clone_into_cgroup(struct child_start *start, char *stack)
{
	struct clone3_args args = {
		.exit_signal = SIGCHLD, .flags = CLONE_INTO_CGROUP, .cgroup = (uint64_t)start->thread->cgroup_fd
	};
#ifdef __x86_64__
	long result;

	args.flags |= CLONE_VM | CLONE_VFORK;
	args.stack = (uintptr_t)stack;
	args.stack_size = CHILD_STACK;
	/* Use assembly, because the child starts on a new stack and cannot return from a C function. */
	__asm__ volatile("syscall\n\t"
			 "test %%rax, %%rax\n\t"
			 "jnz 1f\n\t"
			 "mov %[start], %%rdi\n\t"
			 "call *%[begin]\n"
			 "1:"
			 : "=a"(result)
			 : "a"((long)SYS_clone3), "D"(&args),
			 "S"(sizeof args), [begin] "r"(child_main), [start] "r"(start)
			 : "rcx", "r11", "cc", "memory");
	if (result >= 0)
		return (pid_t)result;
	errno = (int)-result;
	return -1;
#else
	/* On other architectures the child gets a copy of our memory, which is slower but otherwise equivalent. */
	(void)stack;
	pid_t pid = (pid_t)syscall(SYS_clone3, &args, sizeof args);
	if (pid == 0)
		child_main(start);
	return pid;
#endif
}

static pid_t
create_child(struct child_start *start)
{
	/* Place the child's stack within this thread's stack, where sanitizers expect it. */
	_Alignas(16) char stack[CHILD_STACK];

	/* The previous child never returned from its functions, so its stack frames are still poisoned. */
	if (__asan_unpoison_memory_region)
		__asan_unpoison_memory_region(stack, sizeof stack);
	if (start->thread->cgroup_fd >= 0) {
		pid_t pid = clone_into_cgroup(start, stack);
		if (pid >= 0 || errno == EAGAIN || errno == ENOMEM)
			return pid;
		/*
		 * Linux before 5.7, seccomp and valgrind each reject the call with another error. The child must join
		 * the cgroup itself, which is slower.
		 */
		start->outside = true;
	}
	return clone(child_main, stack + sizeof stack, CLONE_VM | CLONE_VFORK | SIGCHLD, start);
}

static void *
thread_main(void *context)
{
	struct spawn_thread *thread = context;

	for (;;) {
		while (sem_wait(&thread->requested) != 0)
			;
		struct child_start start = {
			.thread = thread, .round = thread->round, .run = thread->run, .context = thread->context
		};
		pid_t pid = create_child(&start);
		notify_parent(&start, pid < 0 ? -errno : pid);
		atomic_store(&thread->busy, false);
	}
	return NULL;
}

/*
 * Starts a new spawn thread. Returns NULL with errno on failure. The thread never exits, because PR_SET_PDEATHSIG kills
 * a child when the thread that created it exits.
 */
static struct spawn_thread *
new_spawn_thread(void)
{
	struct spawn_thread *thread =
	    mmap(NULL, sizeof *thread, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);

	if (thread == MAP_FAILED)
		return NULL;
	sem_init(&thread->requested, 1, 0);
	sem_init(&thread->started, 1, 0);
	if (!thread_start(thread_main, thread, THREAD_STACK)) {
		int error = errno;

		munmap(thread, sizeof *thread);
		errno = error;
		return NULL;
	}
	thread->next = threads;
	threads = thread;
	return thread;
}

pid_t
vfork_run(int cgroup_fd, void (*run)(const void *context, bool outside), const void *context)
{
	struct spawn_thread *thread = threads;

	while (thread && atomic_load(&thread->busy))
		thread = thread->next;
	if (!thread && !(thread = new_spawn_thread()))
		return -1;
	atomic_store(&thread->busy, true);
	atomic_store(&thread->result, (uint64_t)++thread->round << 32);
	thread->cgroup_fd = cgroup_fd;
	thread->run = run;
	thread->context = context;
	while (sem_trywait(&thread->started) == 0)
		; /* discard duplicate notifications from earlier rounds */
	sem_post(&thread->requested);
	for (;;) {
		int pid = (int)(uint32_t)atomic_load(&thread->result);

		if (pid > 0)
			return pid;
		if (pid < 0) {
			errno = -pid;
			return -1;
		}
		sem_wait(&thread->started);
	}
}
