/* SPDX-License-Identifier: Apache-2.0 */
/*
 * terminate.c: the thread that sends SIGTERM to the processes of an attempt; see terminate.h.
 */
#include "config.h"

#include "workerd/root/runner/attempt/terminate.h"

#include <assert.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>

#include "core/util/alloc.h"
#include "io/cgroup.h"
#include "io/process.h"
#include "io/thread_call.h"

#define PIPES_MAX 8
#define DESCRIPTORS_MAX 16 /* descriptors examined per process; shells and popen(3) use low ones for pipes */
#define THREAD_STACK (512 * 1024)

struct termination {
	struct termination_conf conf;
	atomic_bool group_done; /* the signal to the process group has been sent or cancelled */
	sem_t ended;
	/* Owned by the thread. */
	uint64_t numbers[PIPES_MAX];
	int fds[PIPES_MAX], count;
};

static bool
is_held(const struct termination *termination, uint64_t number)
{
	for (int i = 0; i < termination->count; i++) {
		if (termination->numbers[i] == number)
			return true;
	}
	return number == termination->conf.output_pipes[CAPTURE_STDOUT] ||
	    number == termination->conf.output_pipes[CAPTURE_STDERR];
}

static void
hold_pipes(void *context, pid_t pid)
{
	struct termination *termination = context;

	for (int i = 0; i < DESCRIPTORS_MAX && termination->count < PIPES_MAX; i++) {
		uint64_t number = process_pipe(pid, i);
		int fd = number && !is_held(termination, number) ? process_open_pipe(pid, i) : -1;

		if (fd < 0)
			continue;
		termination->numbers[termination->count] = number;
		termination->fds[termination->count++] = fd;
	}
}

/* A stopped process handles SIGTERM only after SIGCONT. */
static int
send_sigterm(pid_t target)
{
	assert(abs(target) > 1);
	return kill(target, SIGTERM) == 0 ? kill(target, SIGCONT) : -1;
}

static void
terminate_process(void *context, pid_t pid)
{
	const struct termination *termination = context;

	if (getpgid(pid) != termination->conf.family.main)
		send_sigterm(pid);
}

static struct strays
find_strays(const struct termination *termination)
{
	struct process_family family = termination->conf.family;

	/* If this thread has been blocked, the pid may have been reused. */
	if (termination->group_done)
		family.main = 0;
	return strays_find(&family, STRAYS_CERTAIN);
}

/* Visits the members of the cgroup and the strays, and frees their list. */
static void
visit_processes(struct termination *termination, struct strays strays, void (*visit)(void *context, pid_t pid))
{
	if (termination->conf.members >= 0)
		cgroup_each(termination->conf.members, visit, termination);
	for (int i = 0; i < strays.count; i++)
		visit(termination, strays.pids[i]);
	free(strays.pids);
}

static void
free_termination(struct termination *termination)
{
	while (termination->count > 0)
		close(termination->fds[--termination->count]);
	if (termination->conf.members >= 0)
		close(termination->conf.members);
	sem_destroy(&termination->ended);
	free(termination);
}

static void *
run_thread(void *context)
{
	struct termination *termination = context;
	const pid_t group = termination->conf.family.main;

	visit_processes(termination, find_strays(termination), hold_pipes);
	/* Search before the first signal, because the death of its parent can leave a process unidentified. */
	const struct strays strays = find_strays(termination);
	/*
	 * Signal the group with one call, so that a process that is forking cannot escape. A new child may not have
	 * created its group yet.
	 */
	if (group && termination_cancel_group(termination) && send_sigterm(-group) != 0)
		send_sigterm(group);
	visit_processes(termination, strays, terminate_process);
	while (sem_wait(&termination->ended) != 0)
		;
	free_termination(termination);
	return NULL;
}

struct termination *
termination_start(const struct termination_conf *conf)
{
	struct termination *termination = xcalloc(1, sizeof *termination);

	termination->conf = *conf;
	sem_init(&termination->ended, 0, 0);
	if (thread_start(run_thread, termination, THREAD_STACK))
		return termination;
	free_termination(termination);
	return NULL;
}

bool
termination_cancel_group(struct termination *termination)
{
	return !atomic_exchange(&termination->group_done, true);
}

void
termination_end(struct termination *termination)
{
	if (!termination)
		return;
	termination_cancel_group(termination); /* the process group id may be reused from now on */
	sem_post(&termination->ended);
}
