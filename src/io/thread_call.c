/* SPDX-License-Identifier: Apache-2.0 */
/*
 * thread_call.c: runs blocking calls on a helper thread.
 */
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

#define THREAD_STACK (1024 * 1024)

struct thread_call {
	int request_fd, done_fd; /* eventfds that signal a request to the thread and its completion to the loop */
	void (*run)(void *context), (*on_done)(void *context);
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
thread_main(void *context)
{
	const struct thread_call *call = context;
	uint64_t one;

	for (;;) {
		if (read(call->request_fd, &one, sizeof one) != (ssize_t)sizeof one)
			continue;
		call->run(call->context);
		while (write(call->done_fd, &one, sizeof one) != (ssize_t)sizeof one)
			;
	}
	return NULL;
}

static void
on_completed(void *context, int fd)
{
	const struct thread_call *call = context;
	uint64_t one;

	if (read(fd, &one, sizeof one) == (ssize_t)sizeof one)
		call->on_done(call->context);
}

struct thread_call *
thread_call_new(struct event_base *base, void (*run)(void *context), void (*on_done)(void *context), void *context)
{
	struct thread_call *call = xmalloc(sizeof *call);

	*call = (struct thread_call){ .request_fd = eventfd(0, EFD_CLOEXEC),
		.done_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK),
		.run = run,
		.on_done = on_done,
		.context = context };
	if (call->request_fd >= 0 && call->done_fd >= 0 &&
	    loop_readable(base, call->done_fd, on_completed, call) == 0 &&
	    thread_start(thread_main, call, THREAD_STACK))
		return call;
	const int error = errno;
	if (call->request_fd >= 0)
		close(call->request_fd);
	if (call->done_fd >= 0) {
		loop_remove_readable(base, call->done_fd);
		close(call->done_fd);
	}
	free(call);
	errno = error;
	return NULL;
}

void
thread_call_send(struct thread_call *call)
{
	const uint64_t one = 1;

	while (write(call->request_fd, &one, sizeof one) != (ssize_t)sizeof one)
		;
}
