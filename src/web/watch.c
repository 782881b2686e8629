/* SPDX-License-Identifier: Apache-2.0 */
/*
 * watch.c: starts, restarts and ends the shared watches.
 */
#include "config.h"

#include "web/watch.h"

#include <stdlib.h>
#include <utlist.h>

#include "core/util/alloc.h"
#include "io/clock.h"
#include "io/timer.h"
#include "web/layout.h"
#include "web/settings.h"

/* A watch outlives its last viewer by this long, so that a reload of the page needs no new reading. */
#define LINGER_MS 3000
/* Unused watches share the budget of reads, so only a few may linger. */
#define LINGERING_MAX 8
/* The pause before a watch that could not reach ZooKeeper is started again. */
#define RETRY_MS 1000

static struct watch *watches;

/* A running call must end first. Its reply comes back here. */
static void
free_watch(void *context)
{
	struct watch *watch = context;

	json_decref(watch->request);
	watch->request = NULL;
	if (watch->call) {
		session_cancel(watch->session, watch->call);
		return;
	}
	DL_DELETE(watches, watch);
	session_release(watch->session, LINGER_MS);
	timer_free(watch->retry);
	timer_free(watch->linger);
	json_decref(watch->reply);
	json_decref(watch->end);
	free(watch);
}

static void
on_item(void *context, json_t *item)
{
	struct watch *watch = context;
	json_t *reply = json_object_get(item, "reply");
	const bool was_disconnected = watch->disconnected;

	if (!watch->request)
		return; /* free_watch() has cancelled the call, but this item was already on its way */
	/* Other items can follow the report of an outage, so only the first one of a call implies a connection. */
	if (json_object_get(item, "connected") || !watch->has_answered)
		watch->disconnected = json_is_false(json_object_get(item, "connected"));
	watch->has_answered = true;
	if (get_time(item, "as_of")) {
		watch->clock_offset_ms = get_time(item, "time") - clock_wall_ms();
		watch->as_of_ms = get_time(item, "as_of") - watch->clock_offset_ms;
	}
	if (reply) {
		json_decref(watch->reply);
		watch->reply = layout_apply(get_string(watch->request, "method"),
		    json_object_get(watch->request, "request"), reply);
	}
	if (reply || watch->disconnected != was_disconnected)
		watch->on_change();
}

static void
on_reply(void *context, int error, json_t *reply)
{
	struct watch *watch = context;

	watch->call = NULL;
	watch->disconnected = error == ZKQ_EUNREACHABLE || error == ZKQ_ETIMEOUT;
	if (watch->disconnected)
		timer_set(watch->retry, RETRY_MS);
	else
		watch->end = json_incref(reply);
	watch->on_change();
	if (!watch->references)
		free_watch(watch);
}

static void
start_call(void *context)
{
	struct watch *watch = context;
	json_t *request = json_deep_copy(watch->request);

	layout_prepare(get_string(request, "method"), json_object_get(request, "request"));
	watch->has_answered = false;
	watch->call = session_call(watch->session, "cluster.watch", request, on_item, on_reply, watch);
	if (!watch->call)
		timer_set(watch->retry, RETRY_MS);
}

struct watch *
watch_acquire(struct session *session, json_t *request, void (*on_change)(void))
{
	struct watch *watch;

	DL_FOREACH (watches, watch)
		if (watch->session == session && !watch->end && json_equal(watch->request, request))
			break;
	if (!watch) {
		watch = xcalloc(1, sizeof *watch);
		*watch = (struct watch){ .session = session_retain(session),
			.request = json_incref(request),
			.retry = timer_new(settings.base, start_call, watch),
			.linger = timer_new(settings.base, free_watch, watch),
			.on_change = on_change };
		DL_APPEND(watches, watch);
		start_call(watch);
	}
	watch->references++;
	timer_stop(watch->linger);
	return watch;
}

void
watch_release(struct watch *watch)
{
	int unused = 0;

	if (!watch || --watch->references > 0)
		return;
	for (const struct watch *other = watches; other; other = other->next)
		unused += !other->references;
	if (watch->call && unused <= LINGERING_MAX)
		timer_set(watch->linger, LINGER_MS);
	else
		free_watch(watch);
}
