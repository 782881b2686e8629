/* SPDX-License-Identifier: Apache-2.0 */
/*
 * loop.c: zkq_dispatch(), and the routing of events from the link.
 */
#include "config.h"

#include "lib/handle/loop.h"

#include <sys/param.h>
#include <time.h>

#include "lib/handle/cache.h"
#include "lib/handle/handle.h"
#include "lib/handle/pool.h"
#include "lib/handle/requests.h"
#include "lib/handle/submission.h"

void
loop_wake_all(struct zkq *handle)
{
	for (struct zkq_call *call = handle->running; call; call = call->next)
		call_wake(call);
}

void
loop_notify_watchers(struct zkq *handle)
{
	for (struct zkq_call *call = handle->running; call; call = call->next)
		if (call->sets_watches && !call->watch_fired) {
			call->watch_fired = true;
			call_wake(call);
		}
}

static void
check_tree(struct zkq *handle)
{
	const struct zk *zk = link_zk(handle->link);
	const enum tree_trust refusal = zk_refusal(zk);
	const int format = zk_other_format(zk);

	/* A change of the access keys changes ACLs, for which ZooKeeper sends no watch events. */
	if (zk_keys_generation(zk) != handle->keys_generation) {
		handle->keys_generation = zk_keys_generation(zk);
		cache_free(handle);
		loop_notify_watchers(handle);
	}

	if (zk_root_state(zk) != handle->root_state) {
		handle->root_state = zk_root_state(zk);
		loop_wake_all(handle);
	}
	if (handle->broken)
		return;
	if (format) {
		handle->broken = ZKQ_EFORMAT;
	} else if (refusal == TREE_NEEDS_SASL) {
		handle->broken = ZKQ_ESASL;
	} else if (refusal != TREE_UNCHECKED) {
		handle->broken = refusal == TREE_LOCKED ? ZKQ_ENOAUTH : ZKQ_EFOREIGN;
	} else if (zk_trust(zk) == TREE_OPEN && handle->on_open_tree && handle->root_state == ZK_ROOT_USABLE) {
		handle->on_open_tree(handle->root);
		handle->on_open_tree = NULL;
	}
	if (handle->broken)
		loop_wake_all(handle);
}

static void
ignore_reply(void *context, const struct raw_reply *reply)
{
}

/*
 * Makes the new server catch up before it answers anything else. ZooKeeper keeps reads from going back in time only
 * within a session, but a call continues in the next one.
 */
static void
sync_after_reconnect(const struct zkq *handle)
{
	link_raw(handle->link, &(struct raw_request){ .kind = REQ_SYNC, .path = handle->root }, ignore_reply, NULL);
}

void
loop_event(void *context, const struct core_event *event)
{
	struct zkq *handle = context;
	const int64_t clock_ahead_ms = handle->clock.ahead_ms;

	if (handle->closing)
		return;
	/* A reply from a refused tree must not lead to a write, whose outcome would then count as unknown. */
	if (event->kind == EV_REPLY)
		check_tree(handle);
	if (event->kind == EV_CONNECTED) {
		if (handle->ever_connected)
			sync_after_reconnect(handle);
		handle->connected = true;
		handle->ever_connected = true;
		handle->session_id = event->session.id;
		handle->session_timeout_ms = event->session.timeout_ms;
	}

	if (event->kind == EV_DISCONNECTED || event->kind == EV_EXPIRED)
		handle->connected = false;
	if (cache_handle_event(handle, event))
		loop_notify_watchers(handle);
	if (event->kind == EV_WATCH || event->kind == EV_CONNECTED)
		for (struct zkq_call *call = handle->running; call; call = call->next)
			if (call->on_watch)
				call->on_watch(call->watch_context, event);
	if (event->kind == EV_REPLY && event->reply.tag == TAG_CALL)
		requests_on_reply(handle, &event->reply);
	else if (event->kind != EV_REPLY || event->reply.tag != TAG_CACHE)
		submissions_step(handle, event);

	/* The ages in the replies were computed with the wrong time. */
	if (handle->clock.ahead_ms != clock_ahead_ms)
		loop_notify_watchers(handle);
	if (event->kind == EV_CONNECTED)
		requests_resend(handle);
	if (event->kind == EV_CONNECTED || event->kind == EV_DISCONNECTED || event->kind == EV_EXPIRED)
		loop_wake_all(handle);
}

void
zkq_dispatch(struct zkq *handle)
{
	if (handle->dispatching)
		return;
	handle->dispatching = true;
	link_dispatch(handle->link);
	const int64_t now_ms = link_now_ms();
	if (now_ms >= handle->wake_ms)
		submissions_step(handle,
		    &(struct core_event){ .kind = EV_TICK, .now_ms = now_ms, .wall_ms = link_wall_ms() });
	if (now_ms >= handle->resend_ms)
		requests_resend(handle);
	pool_expire(handle, now_ms);
	check_tree(handle);
	if (atomic_exchange(&handle->cancel_requested, false))
		for (struct zkq_call *call = handle->running; call; call = call->next)
			zkq_call_cancel(call);
	calls_run(handle);
	if (handle->unreported_wait) {
		handle->on_transfer_wait(handle->unreported_wait);
		free(handle->unreported_wait);
		handle->unreported_wait = NULL;
	}
	handle->dispatching = false;
}

int
zkq_fd(const struct zkq *handle)
{
	return handle->epoll_fd;
}

int
zkq_timeout(const struct zkq *handle)
{
	const int link_ms = link_timeout(handle->link);
	const int64_t due_ms =
	    MIN(MIN(calls_due_ms(handle), pool_due_ms(handle)), MIN(handle->wake_ms, handle->resend_ms));

	if (due_ms == NEVER)
		return link_ms;
	const int64_t now_ms = link_now_ms();
	const int left_ms = (int)MAX(0, MIN(due_ms - now_ms, INT32_MAX));
	return link_ms >= 0 && link_ms < left_ms ? link_ms : left_ms;
}

void
zkq_interrupt(struct zkq *handle)
{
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
