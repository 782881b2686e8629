/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "io/thread_call.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "core/util/alloc.h"
#include "io/loop.h"

#define THREAD_STACK (256 * 1024)

struct thread_call {
	int out, home; /* eventfds: go; it is done */
	void (*run)(void *context), (*back)(void *context);
	void *context;
};

bool
thread_start(void *(*run)(void *context), void *context, size_t stack_bytes)
{
	sigset_t all, before;
	pthread_attr_t attr;
	pthread_t thread;

	pthread_attr_init(&attr);
	pthread_attr_setstacksize(&attr, stack_bytes);
	pthread_attr_setdetachstate(&attr, PTHREAD_CREATE_DETACHED);
	/* The thread and its child processes inherit the mask, so signal handlers run in the loop's thread only. */
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	int error = pthread_create(&thread, &attr, run, context);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	pthread_attr_destroy(&attr);
	errno = error;
	return error == 0;
}

static void *
thread_main(void *of)
{
	const struct thread_call *errand = of;
	uint64_t one;

	for (;;) {
		if (read(errand->out, &one, sizeof one) != (ssize_t)sizeof one)
			continue;
		errand->run(errand->context);
		while (write(errand->home, &one, sizeof one) != (ssize_t)sizeof one)
			;
	}
	return NULL;
}

static void
on_completed(void *context, int fd)
{
	const struct thread_call *errand = context;
	uint64_t one;

	if (read(fd, &one, sizeof one) == (ssize_t)sizeof one)
		errand->back(errand->context);
}

struct thread_call *
thread_call_new(struct event_base *base, void (*run)(void *context), void (*back)(void *context), void *context)
{
	struct thread_call *errand = xmalloc(sizeof *errand);

	*errand = (struct thread_call){ .out = eventfd(0, EFD_CLOEXEC),
		.home = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK),
		.run = run,
		.back = back,
		.context = context };
	if (errand->out < 0 || errand->home < 0 || loop_readable(base, errand->home, on_completed, errand) != 0)
		return NULL;
	return thread_start(thread_main, errand, THREAD_STACK) ? errand : NULL;
}

void
thread_call_send(struct thread_call *errand)
{
	const uint64_t one = 1;

	while (write(errand->out, &one, sizeof one) != (ssize_t)sizeof one)
		;
}
