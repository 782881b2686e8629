/* SPDX-License-Identifier: Apache-2.0 */
/*
 * poller.c: drives a component with a descriptor and a timeout from the event loop.
 */
#include "config.h"

#include "io/poller.h"

#include <event2/event.h>
#include <stdlib.h>

#include "core/util/alloc.h"
#include "io/loop.h"

struct poller {
	struct event *event;
	int (*timeout)(void *context);
	void (*dispatch)(void *context);
	void *context;
};

void
poller_update(struct poller *poller)
{
	int ms = poller->timeout(poller->context);
	struct timeval in = { .tv_sec = ms / 1000, .tv_usec = ms % 1000 * 1000 };

	/*
	 * event_add() without a timeout would keep a pending event's old one. Remove only the timer, because deleting
	 * and re-adding the event costs two system calls.
	 */
	if (ms < 0)
		event_remove_timer(poller->event);
	if ((ms >= 0 || !event_pending(poller->event, EV_READ, NULL)) &&
	    event_add(poller->event, ms >= 0 ? &in : NULL) != 0)
		out_of_memory();
}

static void
on_event(evutil_socket_t fd, short what, void *context)
{
	struct poller *poller = context;

	(void)fd;
	(void)what;
	poller->dispatch(poller->context);
	poller_update(poller);
}

struct poller *
poller_new(struct event_base *base, int fd, int (*timeout)(void *context), void (*dispatch)(void *context),
    void *context)
{
	struct poller *poller = xcalloc(1, sizeof *poller);

	poller->timeout = timeout;
	poller->dispatch = dispatch;
	poller->context = context;
	poller->event = xcheck(event_new(base, fd, EV_READ | EV_PERSIST, on_event, poller));
	poller_update(poller);
	return poller;
}

void
poller_free(struct poller *poller)
{
	if (!poller)
		return;
	event_free(poller->event);
	free(poller);
}
