/* SPDX-License-Identifier: Apache-2.0 */
/*
 * file_watch.c: file modification events, implemented with inotify.
 */
#include "config.h"

#include "io/file_watch.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/inotify.h>
#include <unistd.h>

#include "core/util/alloc.h"
#include "io/loop.h"

struct file_watch {
	int fd;
	void (*grown)(void *context, int number);
	void *context;
};

static void
on_readable(void *context, int fd)
{
	struct file_watch *watch = context;
	char buffer[4096] __attribute__((aligned(__alignof__(struct inotify_event))));
	ssize_t len = read(fd, buffer, sizeof buffer);

	for (ssize_t at = 0; at < len;) {
		const struct inotify_event *event = (const struct inotify_event *)(buffer + at);
		at += (ssize_t)(sizeof *event + event->len);
		if (event->wd >= 0 && (event->mask & IN_MODIFY))
			watch->grown(watch->context, event->wd);
	}
}

struct file_watch *
file_watch_new(struct event_base *base, void (*grown)(void *context, int number), void *context)
{
	struct file_watch *watch = xcalloc(1, sizeof *watch);

	watch->grown = grown;
	watch->context = context;
	watch->fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
	if (watch->fd >= 0 && loop_readable(base, watch->fd, on_readable, watch) == 0)
		return watch;
	if (watch->fd >= 0)
		close(watch->fd);
	free(watch);
	return NULL;
}

int
file_watch_add(struct file_watch *watch, int fd)
{
	char path[64];

	snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
	return inotify_add_watch(watch->fd, path, IN_MODIFY);
}

void
file_watch_remove(struct file_watch *watch, int number)
{
	inotify_rm_watch(watch->fd, number);
}
