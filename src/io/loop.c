/* SPDX-License-Identifier: Apache-2.0 */
/*
 * loop.c: a thin wrapper around libevent's event loop.
 */
#include "config.h"

#include "io/loop.h"

#include <errno.h>
#include <event2/event.h>
#include <setjmp.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "core/util/alloc.h"

#define LOOP_DESCRIPTORS 4 /* libevent opens an epoll instance, a timer and a pipe for signals */

/* A callback registered by loop_signal() or loop_readable(). loop_free() releases it. */
static struct watcher {
	struct watcher *next;
	struct event_base *base;
	struct event *event;
	void (*on_signal)(void *context);
	void (*on_readable)(void *context, int fd);
	void *context;
} * watchers;

static void (*log_callback)(bool fatal, const char *text);
static _Thread_local jmp_buf *recovery; /* set while this thread is in create_base() */

static void
on_libevent_log(int severity, const char *text)
{
	log_callback(severity == EVENT_LOG_ERR && !recovery, text);
}

void
loop_set_log_callback(void (*on_message)(bool fatal, const char *text))
{
	log_callback = on_message;
	event_set_log_callback(on_libevent_log);
}

/* Returns false with errno unless the descriptors of a loop can be opened now. */
static bool
has_free_descriptors(void)
{
	int fds[LOOP_DESCRIPTORS], count = 0;

	while (count < LOOP_DESCRIPTORS && (fds[count] = eventfd(0, EFD_CLOEXEC)) >= 0)
		count++;
	for (int i = 0; i < count; i++)
		close(fds[i]);
	return count == LOOP_DESCRIPTORS;
}

static void
on_libevent_fatal(int code)
{
	(void)code;
	if (recovery)
		longjmp(*recovery, 1);
	abort();
}

/*
 * libevent exits the process if it cannot create its pipe for signals. Jumping out of it leaks the unfinished loop, so
 * this is only the last resort, for when another thread takes the descriptors that has_free_descriptors() has found.
 */
static struct event_base *
create_base(const struct event_config *config)
{
	struct event_base *volatile base = NULL;
	jmp_buf here;

	recovery = &here;
	event_set_fatal_callback(on_libevent_fatal);
	if (setjmp(here) == 0)
		base = event_base_new_with_config(config);
	else
		errno = EMFILE;
	event_set_fatal_callback(NULL);
	recovery = NULL;
	return base;
}

struct event_base *
loop_new(void)
{
	if (!has_free_descriptors())
		return NULL;
	/* Disable the time cache and use the precise clock, so that no timer fires early. */
	struct event_config *config = event_config_new();
	struct event_base *base = NULL;

	if (config && event_config_set_flag(config, EVENT_BASE_FLAG_NO_CACHE_TIME) == 0 &&
	    event_config_set_flag(config, EVENT_BASE_FLAG_PRECISE_TIMER) == 0)
		base = create_base(config);
	if (config)
		event_config_free(config);
	return base;
}

void
loop_free(struct event_base *base)
{
	struct watcher **at = &watchers, *watcher;

	if (!base)
		return;
	while ((watcher = *at)) {
		if (watcher->base != base) {
			at = &watcher->next;
			continue;
		}
		*at = watcher->next;
		event_free(watcher->event);
		free(watcher);
	}
	event_base_free(base);
}

int
loop_run(struct event_base *base)
{
	return event_base_loop(base, EVLOOP_NO_EXIT_ON_EMPTY) < 0 ? -1 : 0;
}

void
loop_stop(struct event_base *base)
{
	event_base_loopbreak(base);
}

void
loop_stop_after(struct event_base *base, int delay_ms)
{
	if (event_base_loopexit(base, &(struct timeval){ delay_ms / 1000, delay_ms % 1000 * 1000 }) != 0)
		loop_stop(base);
}

static void
on_watched(evutil_socket_t fd, short what, void *context)
{
	struct watcher *watcher = context;

	if (what & EV_SIGNAL)
		watcher->on_signal(watcher->context);
	else
		watcher->on_readable(watcher->context, (int)fd);
}

static int
add_watcher(struct event_base *base, int number, short what, const struct watcher *wanted)
{
	struct watcher *watcher = xmalloc(sizeof *watcher);
	struct event *event = xcheck(event_new(base, number, (short)(what | EV_PERSIST), on_watched, watcher));

	if (event_add(event, NULL) != 0) {
		event_free(event);
		free(watcher);
		return -1;
	}
	*watcher = *wanted;
	watcher->base = base;
	watcher->event = event;
	watcher->next = watchers;
	watchers = watcher;
	return 0;
}

static void
mask_signal(int how, int number)
{
	sigset_t set;

	sigemptyset(&set);
	sigaddset(&set, number);
	sigprocmask(how, &set, NULL);
}

void
loop_defer_signal(int number)
{
	mask_signal(SIG_BLOCK, number);
}

int
loop_signal(struct event_base *base, int number, void (*on_signal)(void *context), void *context)
{
	struct watcher wanted = { .on_signal = on_signal, .context = context };

	if (add_watcher(base, number, EV_SIGNAL, &wanted) != 0)
		return -1;
	mask_signal(SIG_UNBLOCK, number);
	return 0;
}

int
loop_readable(struct event_base *base, int fd, void (*on_readable)(void *context, int fd), void *context)
{
	struct watcher wanted = { .on_readable = on_readable, .context = context };

	return add_watcher(base, fd, EV_READ, &wanted);
}

void
loop_remove_readable(struct event_base *base, int fd)
{
	for (const struct watcher *watcher = watchers; watcher; watcher = watcher->next) {
		if (watcher->base == base && watcher->on_readable && event_get_fd(watcher->event) == fd)
			event_del(watcher->event);
	}
}
