/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/handle/loop.h"

#include <time.h>

#include "lib/handle/error.h"
#include "lib/handle/pending.h"
#include "lib/handle/requests.h"
#include "lib/handle/submission.h"

#define MOMENT_MS 100

static void
wake_all(struct zkq *handle)
{
	for (struct zkq_call *call = handle->running; call; call = call->next)
		call_wake(call);
}

static void
notify_watchers(struct zkq *handle)
{
	for (struct zkq_call *call = handle->running; call; call = call->next)
		if (call->sets_watches && !call->watch_fired) {
			call->watch_fired = true;
			call_wake(call);
		}
}

void
loop_event(void *context, const struct core_event *event)
{
	struct zkq *handle = context;

	if (handle->closing)
		return;
	if (event->kind == EV_CONNECTED) {
		handle->connected = handle->ever_connected = true;
		handle->session_id = event->session.id;
		handle->session_timeout_ms = event->session.timeout_ms;
	}
	if (event->kind == EV_DISCONNECTED || event->kind == EV_EXPIRED)
		handle->connected = false;
	if (event->kind == EV_REPLY && event->reply.tag == TAG_READS)
		reads_reply(handle, &event->reply);
	else if (event->kind == EV_REPLY && event->reply.tag == TAG_CALL)
		requests_on_reply(handle, &event->reply);
	else
		submissions_step(handle, event);
	if (event->kind == EV_WATCH || event->kind == EV_CONNECTED)
		notify_watchers(handle);
	if (event->kind == EV_CONNECTED)
		requests_resend(handle);
	if (event->kind == EV_CONNECTED || event->kind == EV_DISCONNECTED || event->kind == EV_EXPIRED)
		wake_all(handle);
	if (event->kind == EV_CONNECTED && handle->reads)
		reads_send(handle);
}

static void
check_tree(struct zkq *handle)
{
	const struct zk *zk = link_zk(handle->link);
	const enum tree_trust refusal = zk_refusal(zk);
	const int format = zk_other_format(zk);

	if (handle->broken)
		return;
	if (format) {
		pending_fail_all(handle, error_of_format("the tree at", handle->root, format));
	} else if (refusal != TREE_UNCHECKED) {
		pending_fail_all(handle,
		    refusal == TREE_NEEDS_SASL   ? ZKQ_ESASL
			: refusal == TREE_LOCKED ? ZKQ_ENOAUTH
						 : ZKQ_EFOREIGN);
	} else if (zk_trust(zk) == TREE_OPEN && handle->on_open_tree) {
		handle->on_open_tree(handle->root);
		handle->on_open_tree = NULL;
	}
	if (handle->broken)
		wake_all(handle);
}

void
zkq_dispatch(struct zkq *handle)
{
	if (handle->inside)
		return;
	handle->inside = true;
	pending_work(handle);
	link_dispatch(handle->link);
	int64_t now = link_now_ms();
	if (now >= handle->wake_ms) {
		struct core_event event = { .kind = EV_TICK, .now_ms = now, .wall_ms = link_wall_ms() };

		submissions_step(handle, &event);
	}
	if (now >= handle->after_ms) {
		handle->after_ms = NEVER;
		handle->after(handle->after_context);
	}
	if (handle->reads && now >= handle->reads_again_ms)
		reads_send(handle);
	check_tree(handle);
	if (now >= handle->resend_ms)
		requests_resend(handle);
	if (atomic_exchange(&handle->cancel_requested, false))
		for (struct zkq_call *call = handle->running; call; call = call->next) {
			call->cancelled = true;
			call_wake(call);
		}
	calls_run(handle);
	query_work(handle);
	pending_work(handle);
	handle->inside = false;
}

int
zkq_fd(const struct zkq *handle)
{
	return handle->epoll_fd;
}

int
zkq_timeout(const struct zkq *handle)
{
	int timeout = link_timeout(handle->link);
	int64_t due = handle->wake_ms < handle->after_ms ? handle->wake_ms : handle->after_ms;

	if (handle->queued || query_is_due(handle))
		return 0;
	if (handle->reads && handle->reads_again_ms < due)
		due = handle->reads_again_ms;
	if (handle->resend_ms < due)
		due = handle->resend_ms;
	const int64_t calls_ms = calls_due_ms(handle);
	if (calls_ms < due)
		due = calls_ms;
	if (due == NEVER)
		return timeout;
	int64_t left = due - link_now_ms();
	left = left < 0 ? 0 : left > INT32_MAX ? INT32_MAX : left;
	return timeout >= 0 && timeout < left ? timeout : (int)left;
}

void
zkq_set_timer(struct zkq *handle, int ms, void (*callback)(void *context), void *context)
{
	handle->after_ms = loop_deadline(ms);
	handle->after = callback;
	handle->after_context = context;
}

void
zkq_interrupt(struct zkq *handle)
{
	handle->interrupted = 1;
	handle->cancel_requested = true;
	link_wake(handle->link);
}

double
loop_precise_ms(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return (double)now.tv_sec * 1e3 + (double)now.tv_nsec / 1e6;
}

int64_t
loop_deadline(int timeout_ms)
{
	return timeout_ms < 0 ? NEVER : link_now_ms() + timeout_ms;
}

bool
loop_turn(struct zkq *handle, int64_t deadline_ms, struct pollfd *extra, int count)
{
	struct pollfd fds[1 + LOOP_EXTRA_MAX] = { { .fd = zkq_fd(handle), .events = POLLIN } };
	int timeout = zkq_timeout(handle);
	int64_t left = deadline_ms == NEVER ? INT32_MAX : deadline_ms - link_now_ms();

	if (left <= 0 || handle->interrupted)
		return false;
	if (left > INT32_MAX)
		left = INT32_MAX;
	if (timeout < 0 || timeout > left)
		timeout = left == INT32_MAX ? -1 : (int)left;
	for (int i = 0; i < count; i++)
		fds[1 + i] = extra[i];
	int ready = poll(fds, (nfds_t)(1 + count), timeout);
	for (int i = 0; i < count; i++)
		extra[i].revents = ready > 0 ? fds[1 + i].revents : 0;
	zkq_dispatch(handle);
	return true;
}

void
loop_wait_briefly(struct zkq *handle, int64_t deadline_ms)
{
	const int64_t moment_ms = loop_deadline(MOMENT_MS),
		      until_ms = deadline_ms < moment_ms ? deadline_ms : moment_ms;

	while (loop_turn(handle, until_ms, NULL, 0))
		continue;
}

int
loop_late(const struct zkq *handle)
{
	return handle->connected ? ZKQ_ETIMEOUT : ZKQ_EUNREACHABLE;
}

int
loop_read(struct zkq *handle, struct reads *reads, reads_fn *on_reply, void *context, int64_t deadline_ms)
{
	if (handle->inside)
		return ZKQ_EINVAL;
	int error = reads_start(handle, reads, on_reply, context);
	while (reads->left && error == ZKQ_OK)
		if (!loop_turn(handle, deadline_ms, NULL, 0))
			error = loop_late(handle);
		else if (handle->broken)
			error = handle->broken; /* some replies may never come */
	reads_stop(handle, reads);
	return error;
}

int
loop_query(struct zkq *handle, int begun, int64_t deadline_ms, int *total)
{
	const int64_t timeout_ms = deadline_ms == NEVER ? NEVER : deadline_ms - link_now_ms();
	struct query *query = begun == ZKQ_OK ? query_last(handle) : NULL;
	int error = begun == ZKQ_OK && handle->inside ? ZKQ_EINVAL : begun;

	if (total)
		*total = 0;
	if (error == ZKQ_OK) {
		query->waited = true;
		while (!query->over) {
			if (deadline_ms != NEVER && query->worked_ms + timeout_ms > deadline_ms)
				deadline_ms = query->worked_ms + timeout_ms;
			if (!loop_turn(handle, deadline_ms, NULL, 0))
				query_finish(query, loop_late(handle));
		}
		error = query->error;
		if (total)
			*total = query->total;
	}
	if (query)
		query_free(query);
	return error;
}
