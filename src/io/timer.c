/* SPDX-License-Identifier: Apache-2.0 */
/*
 * timer.c: one-shot relative timers, implemented with libevent.
 */
#include "config.h"

#include "io/timer.h"

#include <event2/event.h>
#include <stdlib.h>

#include "core/util/alloc.h"
#include "io/loop.h"

struct timer {
	struct event *event;
	void (*on_time)(void *context);
	void *context;
};

static void
on_event(evutil_socket_t fd, short what, void *context)
{
	struct timer *timer = context;

	(void)fd;
	(void)what;
	timer->on_time(timer->context);
}

struct timer *
timer_new(struct event_base *base, void (*on_time)(void *context), void *context)
{
	struct timer *timer = xcalloc(1, sizeof *timer);

	timer->on_time = on_time;
	timer->context = context;
	timer->event = xcheck(evtimer_new(base, on_event, timer));
	return timer;
}

void
timer_free(struct timer *timer)
{
	if (!timer)
		return;
	event_free(timer->event);
	free(timer);
}

void
timer_set(struct timer *timer, int64_t in_ms)
{
	if (in_ms < 0)
		in_ms = 0;
	struct timeval in = { .tv_sec = in_ms / 1000, .tv_usec = in_ms % 1000 * 1000 };
	if (evtimer_add(timer->event, &in) != 0)
		out_of_memory();
}

void
timer_stop(struct timer *timer)
{
	event_del(timer->event);
}
