/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "lib/handle/call.h"

#include <assert.h>
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <utlist.h>

#include "core/util/alloc.h"

/* Methods keep large data on the heap. The deepest recursion is that of the JSON parser. */
#define STACK_SIZE (1024 * 1024)
/* Bounds the memory for streamed items, and spreads the cost of a thread switch over many of them. */
#define ITEMS_BUFFERED_MAX 256
/* Ready sockets beyond this number are found by the next dispatch. */
#define EVENTS_MAX 64

static void
wait_for_turn(sem_t *turn)
{
	while (sem_wait(turn) != 0)
		assert(errno == EINTR);
}

/* ---- on the thread of the call ---- */

static void
yield(struct zkq_call *call, int state)
{
	assert(call->state == CALL_RUNNING);
	call->state = state;
	sem_post(&call->yielded);
	wait_for_turn(&call->resumed);
}

static void *
run_thread(void *context)
{
	struct zkq_call *call = context;

	wait_for_turn(&call->resumed);
	call->result = call->run(call);
	call->state = CALL_FINISHED;
	sem_post(&call->yielded);
	return NULL;
}

void
call_emit(struct zkq_call *call, json_t *item)
{
	add_value(call->items, item);
	if (call->on_item && call->state == CALL_RUNNING && json_array_size(call->items) >= ITEMS_BUFFERED_MAX)
		yield(call, CALL_FLUSHING);
}

int
call_fail(struct zkq_call *call, int error, const char *format, ...)
{
	va_list list;

	va_start(list, format);
	char *message = xvasprintf(format, list);
	va_end(list);
	put_format(call->error, "message", "%s", message);
	free(message);
	return error;
}

void
call_wake(struct zkq_call *call)
{
	if (call->state != CALL_DETACHED)
		call->woken = true;
}

void
call_progress(struct zkq_call *call)
{
	call->deadline_ms = call->timeout_ms == NEVER ? NEVER : link_now_ms() + call->timeout_ms;
}

void
call_set_timeout(struct zkq_call *call, int64_t timeout_ms)
{
	call->timeout_ms = timeout_ms < 0 ? NEVER : timeout_ms;
	call_progress(call);
}

int
call_check(const struct zkq_call *call)
{
	const struct zkq *handle = call->handle;

	if (handle->broken)
		return handle->broken;
	if (call->cancelled || handle->closing)
		return ZKQ_ECANCELLED;
	if (link_now_ms() >= call->deadline_ms)
		return handle->connected ? ZKQ_ETIMEOUT : ZKQ_EUNREACHABLE;
	return ZKQ_OK;
}

int
call_outcome(const struct zkq_call *call, int error)
{
	/* ZKQ_EUNREACHABLE promises that nothing was sent. */
	const bool unknown =
	    (error == ZKQ_EUNREACHABLE && call->wrote) || (error == ZKQ_ETIMEOUT && call->write_pending);

	return unknown && !call->reads ? ZKQ_EUNKNOWN : error;
}

int
call_wait(struct zkq_call *call, int64_t until_ms)
{
	const int error = call_check(call);

	if (error != ZKQ_OK)
		return error;
	call->wake_ms = until_ms < call->deadline_ms ? until_ms : call->deadline_ms;
	yield(call, CALL_WAITING);
	return ZKQ_OK;
}

int
call_sleep(struct zkq_call *call, int64_t ms)
{
	const int64_t until_ms = link_now_ms() + ms;
	int error = ZKQ_OK;

	call->polling = true;
	while (error == ZKQ_OK && link_now_ms() < until_ms)
		error = call_wait(call, until_ms);
	return error;
}

int
call_poll(struct zkq_call *call, struct pollfd *fds, int count, int64_t until_ms)
{
	struct zkq *handle = call->handle;
	int error = ZKQ_OK;

	_Static_assert(POLLIN == EPOLLIN && POLLOUT == EPOLLOUT, "poll and epoll use the same bits");
	for (int i = 0; i < count; i++) {
		struct epoll_event event = { .events = (uint32_t)fds[i].events, .data.ptr = call };

		if (fds[i].fd >= 0 && epoll_ctl(handle->epoll_fd, EPOLL_CTL_ADD, fds[i].fd, &event) != 0)
			error = ZKQ_ESYSTEM;
	}
	handle->polling_calls++;
	if (error == ZKQ_OK)
		error = call_wait(call, until_ms);
	handle->polling_calls--;
	for (int i = 0; i < count; i++)
		epoll_ctl(handle->epoll_fd, EPOLL_CTL_DEL, fds[i].fd, NULL);
	poll(fds, (nfds_t)count, 0);
	return error;
}

void
call_blocking(struct zkq_call *call, void (*function)(void *context), void *context)
{
	assert(call->state == CALL_RUNNING);
	call->state = CALL_DETACHED;
	call->woken = false;
	call->wake_ms = NEVER;
	sem_post(&call->yielded);
	function(context);
	call->woken = true;
	link_wake(call->handle->link);
	wait_for_turn(&call->resumed);
}

/* ---- on the caller's thread ---- */

int
call_start(struct zkq_call *call)
{
	pthread_attr_t attributes;
	sigset_t all, before;

	sem_init(&call->resumed, 0, 0);
	sem_init(&call->yielded, 0, 0);
	pthread_attr_init(&attributes);
	pthread_attr_setstacksize(&attributes, STACK_SIZE);
	/* The program's signal handlers must not run on a thread of the library. */
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	const int error = pthread_create(&call->thread, &attributes, run_thread, call);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	pthread_attr_destroy(&attributes);
	if (error)
		return ZKQ_ESYSTEM;
	call->woken = true;
	DL_APPEND(call->handle->running, call);
	return ZKQ_OK;
}

static void
deliver_items(struct zkq_call *call)
{
	if (!call->on_item || json_array_size(call->items) == 0)
		return;
	const int64_t began_ms = link_now_ms();
	for (size_t i = 0; i < json_array_size(call->items); i++)
		call->on_item(call->context, json_array_get(call->items, i));
	json_array_clear(call->items);
	/* A slow consumer, such as a pager, must not make the call time out. */
	if (call->deadline_ms != NEVER)
		call->deadline_ms += link_now_ms() - began_ms;
}

static void
resume(struct zkq_call *call)
{
	call->woken = false;
	do {
		call->state = CALL_RUNNING;
		sem_post(&call->resumed);
		wait_for_turn(&call->yielded);
		deliver_items(call);
	} while (call->state == CALL_FLUSHING);
}

static void
finish(struct zkq_call *call)
{
	pthread_join(call->thread, NULL);
	if (call->on_reply)
		call->on_reply(call->context, call->result, call->reply);
	DL_DELETE(call->handle->running, call);
	json_decref(call->request);
	json_decref(call->reply);
	json_decref(call->error);
	json_decref(call->items);
	free(call);
}

static void
wake_polling_calls(struct zkq *handle)
{
	struct epoll_event events[EVENTS_MAX];
	const int count = epoll_wait(handle->epoll_fd, events, EVENTS_MAX, 0);

	for (int i = 0; i < count; i++)
		if (events[i].data.ptr)
			call_wake(events[i].data.ptr);
}

void
calls_run(struct zkq *handle)
{
	const int64_t now_ms = link_now_ms();
	struct zkq_call *call, *next;

	if (handle->polling_calls)
		wake_polling_calls(handle);
	DL_FOREACH_SAFE (handle->running, call, next) {
		deliver_items(call);
		/*
		 * Replies arrive in order, so any reply is progress for a call that waits for its own. Otherwise, many
		 * concurrent calls would use up each other's timeouts, and all of them would fail.
		 */
		if (handle->answered && call->draining && !call->polling)
			call_progress(call);
		if (call->woken || now_ms >= call->wake_ms)
			resume(call);
		if (call->state == CALL_FINISHED)
			finish(call);
	}
	handle->answered = false;
}

int64_t
calls_due_ms(const struct zkq *handle)
{
	int64_t due_ms = NEVER;

	for (const struct zkq_call *call = handle->running; call; call = call->next) {
		if (call->woken || (call->on_item && json_array_size(call->items)))
			return 0;
		if (call->wake_ms < due_ms)
			due_ms = call->wake_ms;
	}
	return due_ms;
}
