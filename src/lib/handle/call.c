/* SPDX-License-Identifier: Apache-2.0 */
/*
 * call.c: runs each call as a coroutine, and implements its blocking operations.
 *
 * At most one call of a handle is CALL_RUNNING, and only within calls_run(). The caller's callbacks run on the caller's
 * stack, never in a coroutine. handle->running keeps the calls in the order in which they were started.
 */
#include "config.h"

#include "lib/handle/call.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/param.h>
#include <utlist.h>

#include "core/util/alloc.h"
#include "lib/handle/coroutine.h"
#include "lib/handle/handle.h"
#include "zkq_private.h"

/* Bounds the memory for streamed items, and spreads the cost of a switch over many of them. */
#define ITEMS_BUFFERED_MAX 256
/* Ready sockets beyond this number are found by the next dispatch. */
#define EVENTS_MAX 64
/* Coroutines are reused, because creating a stack costs more than submitting a task. */
#define IDLE_EXECUTORS_MAX 256
/* Short compared with the reading that call_wait_turn() waits for. */
#define TURN_POLL_MS 10
/* This many busy calls saturate the connection. Further ones are queued, which takes far less memory. */
#define BUSY_CALLS_MAX OPERATIONS_IN_FLIGHT_MAX
/* A call computes for this long at a time, which is long compared with a turn of the event loop. */
#define SLICE_MS 2
/* After this long, a dispatch resumes no more calls, so that a burst on one handle does not delay other handles. */
#define PASS_MS 20
/* In relation to zkq_options.call_memory: */
#define SMALL_CALL_DIVISOR 32 /* up to this part, a call runs however much memory the others have */
#define WATCHED_DIVISOR 8     /* a reply of cluster.watch is kept, compared and formatted again and again */
#define POOL_FACTOR 2         /* for all other calls together, so that one of them cannot exclude the rest */
#define POOL_RESERVE_FACTOR 4 /* the same, for the only such call of a handle */

/* A coroutine that runs one call after another. */
struct executor {
	struct executor *next; /* while it is idle */
	struct coroutine *coroutine;
	struct zkq_call *call;
};

static atomic_size_t pool_used; /* the sum of pooled_bytes in this process */

/* ---- in the coroutine of the call ---- */

static void
yield(struct zkq_call *call, int state)
{
	assert(call->state == CALL_RUNNING);
	call->state = state;
	coroutine_yield(call->executor->coroutine);
}

static void
run_calls(void *context)
{
	const struct executor *executor = context;

	for (;;) {
		struct zkq_call *call = executor->call;

		call->result = call->run(call);
		yield(call, CALL_FINISHED);
	}
}

/* A change is not abandoned halfway because of the size of its report. */
static bool
is_harmless_to_stop(const struct zkq_call *call)
{
	return call->reads || (call->writes == WRITES_NONE && !call->submitted);
}

static void
set_pooled(struct zkq_call *call, uint64_t bytes)
{
	pool_used += bytes - call->pooled_bytes;
	call->handle->pooled_bytes += bytes - call->pooled_bytes;
	call->pooled_bytes = bytes;
}

static bool
has_room_in_pool(const struct zkq_call *call, uint64_t bytes)
{
	const bool is_alone = call->handle->pooled_bytes == call->pooled_bytes;
	const uint64_t total = pool_used - call->pooled_bytes + bytes;

	return total / (is_alone ? POOL_RESERVE_FACTOR : POOL_FACTOR) <= call->handle->call_memory;
}

/* Sets call->failure if the call has grown beyond a limit. */
static void
account_memory(struct zkq_call *call)
{
	const uint64_t expanded = call->arena.bytes + call->json_bytes;
	const uint64_t unit = call->handle->call_memory;
	const uint64_t most = call->watched ? unit / WATCHED_DIVISOR : unit;
	const uint64_t bytes = expanded + MIN(call->snapshot_bytes, unit);

	if (call->failure)
		return;
	if (bytes <= unit / SMALL_CALL_DIVISOR) {
		set_pooled(call, 0);
	} else if (expanded > most) {
		call->failure = call_fail(call, ZKQ_ESIZE,
		    "the request expands to more than %llu MiB; split it, or, if it goes through zkq-web, raise the "
		    "server's --max-body",
		    (unsigned long long)(most >> 20));
	} else if (bytes <= call->pooled_bytes || has_room_in_pool(call, bytes)) {
		set_pooled(call, bytes);
	} else {
		put_string(call->error, "code", "Overloaded");
		put_bool(call->error, "retry_safe", is_harmless_to_stop(call));
		call->failure =
		    call_fail(call, ZKQ_ESYSTEM, "too many large requests are in progress; try again later");
	}
	if (call->failure)
		call_wake(call);
}

void
call_count_snapshot(struct zkq_call *call, int64_t bytes)
{
	call->snapshot_bytes += (uint64_t)bytes;
	if (is_harmless_to_stop(call))
		account_memory(call);
}

int
call_yield(struct zkq_call *call)
{
	const int64_t now_ms = link_now_ms();
	const bool must_flush = call->on_item && json_array_size(call->items) >= ITEMS_BUFFERED_MAX;

	if (must_flush || now_ms - call->resumed_ms >= SLICE_MS) {
		const int64_t left_ms = call->deadline_ms - call->resumed_ms;

		call->woken = true;
		yield(call, CALL_WAITING);
		call->woken = true; /* a call_wake() in the meantime was meant for the next call_wait() */
		if (call->deadline_ms != NEVER)
			call->deadline_ms = call->resumed_ms + left_ms;
	}
	return call_check(call);
}

int
call_check_memory(struct zkq_call *call)
{
	account_memory(call);
	return call_yield(call);
}

void
call_emit(struct zkq_call *call, json_t *item)
{
	assert(item && call->state != CALL_FINISHED);
	add_value(call->items, item);
	if (!call->on_item)
		call->json_bytes += estimate_memory(item);
	if (is_harmless_to_stop(call))
		account_memory(call);
	if (call->state == CALL_RUNNING && !call->outstanding && !call->listeners)
		call_yield(call);
}

int
call_fail(struct zkq_call *call, int error, const char *format, ...)
{
	va_list list;

	/* The failure is the result of the call, so its message must stay. */
	if (call->failure && get_string(call->error, "message"))
		return error;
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
zkq_call_cancel(struct zkq_call *call)
{
	if (!call)
		return;
	call->cancelled = true;
	call_wake(call);
}

void
zkq_call_pause(struct zkq_call *call, int paused)
{
	if (!call || call->paused == (paused != 0))
		return;
	call->paused = paused;
	/* A pause does not use up the timeout. */
	if (!paused && call->state != CALL_QUEUED && call->deadline_ms != NEVER) {
		const int64_t left_ms = MIN(call->deadline_ms - call->paused_ms, call->timeout_ms);

		call->deadline_ms = link_now_ms() + left_ms;
	}
	call->paused_ms = link_now_ms();
	call_wake(call);
}

int
zkq_call_set_by(struct zkq_call *call, const char *by, const char *person)
{
	if ((by && !remark_ok(by)) || (person && !remark_ok(person)) || call->state != CALL_QUEUED)
		return ZKQ_EREQUEST;
	if (by) {
		free(call->by);
		call->by = xstrdup(by);
	}
	free(call->person);
	call->person = xstrdup(person);
	return ZKQ_OK;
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

static int64_t
current_deadline_ms(const struct zkq_call *call)
{
	if (call->deadline_ms == NEVER || !call->handle->connected)
		return call->deadline_ms;
	return call->deadline_ms + call->grace_ms;
}

bool
call_refuses_root(const struct zkq_call *call)
{
	return call->handle->root_state != ZK_ROOT_USABLE && !call->any_root;
}

int
call_check(const struct zkq_call *call)
{
	const struct zkq *handle = call->handle;

	if (call->failure)
		return call->failure;
	if (call_refuses_root(call))
		return ZKQ_ENOTREE;
	if (handle->broken)
		return handle->broken;
	if (call->cancelled || handle->closing)
		return ZKQ_ECANCELLED;
	if (link_now_ms() >= current_deadline_ms(call))
		return handle->connected ? ZKQ_ETIMEOUT : ZKQ_EUNREACHABLE;
	return ZKQ_OK;
}

int
call_outcome(const struct zkq_call *call, int error)
{
	/* ZKQ_EUNREACHABLE promises that nothing was sent. */
	const bool unknown = (error == ZKQ_EUNREACHABLE && call->writes != WRITES_NONE) ||
	    (error == ZKQ_ETIMEOUT && call->writes == WRITES_PENDING);

	return unknown && !call->reads ? ZKQ_EUNKNOWN : error;
}

int
call_wait(struct zkq_call *call, int64_t until_ms)
{
	const int error = call_check(call);

	if (error != ZKQ_OK)
		return error;
	call->wake_ms = MIN(until_ms, current_deadline_ms(call));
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
call_wait_turn(struct zkq_call *call)
{
	if (call->handle->connected && !call->polling)
		call_progress(call);
	return call_wait(call, link_now_ms() + TURN_POLL_MS);
}

int
call_poll(struct zkq_call *call, struct pollfd *fds, int count, int64_t until_ms)
{
	struct zkq *handle = call->handle;
	int error = ZKQ_OK;

	_Static_assert(POLLIN == EPOLLIN && POLLOUT == EPOLLOUT, "poll and epoll use the same bits");
	for (int i = 0; i < count; i++) {
		/* A paused call does not read, so its descriptor would otherwise keep zkq_fd() readable. */
		struct epoll_event event = { .events = (uint32_t)fds[i].events | EPOLLONESHOT, .data.ptr = call };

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

struct blocking_work {
	struct zkq_call *call;
	void (*function)(void *context);
	void *context;
};

static void *
run_blocking(void *context)
{
	const struct blocking_work *work = context;

	work->function(work->context);
	work->call->woken = true;
	link_wake(work->call->handle->link);
	return NULL;
}

void
call_blocking(struct zkq_call *call, void (*function)(void *context), void *context)
{
	struct blocking_work work = { call, function, context };
	pthread_t thread;

	call->woken = false;
	call->wake_ms = NEVER;
	/*
	 * The thread inherits the blocked signals. If no thread can be created, run the function here; other calls then
	 * have to wait.
	 */
	if (pthread_create(&thread, NULL, run_blocking, &work) != 0) {
		function(context);
		return;
	}
	yield(call, CALL_DETACHED);
	pthread_join(thread, NULL);
}

/* ---- on the caller's stack ---- */

static struct executor *
take_idle_executor(struct zkq *handle)
{
	struct executor *executor = handle->idle_executors;

	assert(executor && handle->idle_count > 0);
	handle->idle_executors = executor->next;
	handle->idle_count--;
	return executor;
}

/* Returns NULL if there is no stack available. */
static struct executor *
create_executor(void)
{
	struct executor *executor = xcalloc(1, sizeof *executor);

	executor->coroutine = coroutine_new(run_calls, executor);
	if (executor->coroutine)
		return executor;
	free(executor);
	return NULL;
}

void
calls_trim(struct zkq *handle, int keep)
{
	while (handle->idle_count > keep) {
		struct executor *executor = take_idle_executor(handle);

		coroutine_free(executor->coroutine);
		free(executor);
	}
}

void
call_start(struct zkq_call *call)
{
	assert(call->run && !call->executor);
	call->state = CALL_QUEUED;
	call->woken = true;
	DL_APPEND(call->handle->running, call);
}

/* What one pass of calls_run() has seen so far. Queued calls come last in it. */
struct pass {
	int64_t now_ms;
	int busy, started;
	bool advanced;  /* a call has made progress, so the queue is not stuck */
	bool preparing; /* a call is still computing the change that it will send */
	bool out_of_stacks, out_of_time;
};

/*
 * A call that waits for a task or for its caller is not busy. It must not keep others in the queue, because it may be
 * waiting for the effect of one of them.
 */
static bool
is_busy(const struct zkq_call *call)
{
	if (call->state == CALL_QUEUED || call->state == CALL_FINISHED || call->paused)
		return false;
	return call->outstanding || !call->handle->ever_connected || (!call->polling && call->timeout_ms != NEVER);
}

static void
fail_queued(struct zkq_call *call, int error)
{
	call->failure = error;
	call->result = call->run(call);
	call->state = CALL_FINISHED;
}

/* If there is no stack, the call stays queued as long as a busy call can be expected to free one. */
static void
assign_executor(struct zkq_call *call, struct pass *pass)
{
	struct zkq *handle = call->handle;

	if (handle->idle_executors)
		call->executor = take_idle_executor(handle);
	else
		call->executor = create_executor();

	if (call->executor) {
		call->executor->call = call;
		call->state = CALL_WAITING;
		/* A stream of new calls must not prolong an interrupted cycle forever. */
		call->next_cycle = handle->mid_cycle ? handle->cycle + 1 : handle->cycle;
	} else if (pass->busy) {
		pass->out_of_stacks = true;
		call->woken = false;
	} else {
		call_fail(call, ZKQ_ESYSTEM,
		    "no stack is available, because too many calls are waiting; pass many tasks to one call instead");
		fail_queued(call, ZKQ_ESYSTEM);
	}
}

/* Gives a queued call a coroutine, ends it, or leaves it in the queue. */
static void
advance_queued(struct zkq_call *call, struct pass *pass)
{
	struct zkq *handle = call->handle;
	const bool has_turn = pass->busy < BUSY_CALLS_MAX && !pass->out_of_stacks;

	assert(call->state == CALL_QUEUED);
	if (pass->advanced || !call->deadline_ms)
		call->deadline_ms = call->timeout_ms == NEVER ? NEVER : pass->now_ms + call->timeout_ms;
	call->wake_ms = call->deadline_ms;
	call->woken = has_turn;
	if (call->cancelled || handle->closing) {
		fail_queued(call, ZKQ_ECANCELLED);
	} else if (pass->now_ms >= call->deadline_ms) {
		fail_queued(call, handle->connected && call->reads ? ZKQ_ETIMEOUT : ZKQ_EUNREACHABLE);
	} else if (has_turn && pass->started++ < BUSY_CALLS_MAX) {
		assign_executor(call, pass);
	}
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

/* A call with a snapshot from the cache continues in spite of a pause, because other calls wait for it. */
static bool
is_suspended(const struct zkq_call *call)
{
	return call->paused && !call->snapshots && !call->cancelled && !call->handle->closing;
}

static void
resume(struct zkq_call *call)
{
	assert(call->state == CALL_WAITING || call->state == CALL_DETACHED);
	call->woken = false;
	if (call->state == CALL_WAITING && is_suspended(call)) {
		call->wake_ms = NEVER;
		return;
	}
	call->resumed_ms = link_now_ms();
	call->state = CALL_RUNNING;
	coroutine_resume(call->executor->coroutine);
	deliver_items(call);
	if (call->watched)
		call->busy_ms += link_now_ms() - call->resumed_ms;
}

/* Returns whether the call could continue now with a change of which it has sent nothing yet. */
static bool
is_preparing_change(const struct zkq_call *call)
{
	if (call->reads || call->submitted || call->writes != WRITES_NONE || call->cancelled)
		return false;
	return call->state == CALL_WAITING && call->woken && !get_bool(call->request, "dry_run");
}

static void
take_turn(struct zkq_call *call, struct pass *pass)
{
	/* Time slices must not let a small submission overtake a large one, because tasks run in that order. */
	if (pass->preparing && is_preparing_change(call)) {
		call_progress(call);
		return;
	}
	if (!pass->out_of_time && call->next_cycle <= call->handle->cycle) {
		call->next_cycle = call->handle->cycle + 1;
		resume(call);
		pass->advanced |= call->state == CALL_WAITING && call->woken; /* it is computing */
		pass->out_of_time = link_now_ms() - pass->now_ms >= PASS_MS;
	}
	pass->preparing |= is_preparing_change(call);
}

static void
finish(struct zkq_call *call)
{
	assert(call->state == CALL_FINISHED && !call->outstanding && !call->snapshots && !call->listeners);
	if (call->executor) {
		LL_PREPEND(call->handle->idle_executors, call->executor);
		call->handle->idle_count++;
	}

	if (call->on_reply)
		call->on_reply(call->context, call->result, call->reply);
	DL_DELETE(call->handle->running, call);
	json_decref(call->request);
	json_decref(call->reply);
	json_decref(call->error);
	json_decref(call->items);
	json_decref(call->jobs);
	if (call->history)
		call->free_history(call->history);
	set_pooled(call, 0);
	free(call->by);
	free(call->person);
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
	struct pass pass = { .now_ms = link_now_ms(), .advanced = handle->answered };
	struct zkq_call *call, *next;

	assert(handle->dispatching);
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
		if (call->state == CALL_QUEUED)
			advance_queued(call, &pass);
		if (call->executor && (call->woken || pass.now_ms >= call->wake_ms))
			take_turn(call, &pass);

		if (is_busy(call))
			pass.busy++;
		if (call->state == CALL_FINISHED) {
			pass.advanced |= call->result == ZKQ_OK;
			finish(call);
		}
	}

	handle->mid_cycle = pass.out_of_time;
	if (!handle->mid_cycle)
		handle->cycle++;
	handle->answered = false;
	calls_trim(handle, IDLE_EXECUTORS_MAX);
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
