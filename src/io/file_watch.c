/* SPDX-License-Identifier: Apache-2.0 */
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
	struct file_watch *growth = context;
	char buffer[4096] __attribute__((aligned(__alignof__(struct inotify_event))));
	ssize_t len = read(fd, buffer, sizeof buffer);

	for (ssize_t at = 0; at < len;) {
		const struct inotify_event *event = (const struct inotify_event *)(buffer + at);
		at += (ssize_t)(sizeof *event + event->len);
		if (event->wd >= 0 && (event->mask & IN_MODIFY))
			growth->grown(growth->context, event->wd);
	}
}

struct file_watch *
file_watch_new(struct event_base *base, void (*grown)(void *context, int number), void *context)
{
	struct file_watch *growth = xcalloc(1, sizeof *growth);

	growth->grown = grown;
	growth->context = context;
	growth->fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
	if (growth->fd >= 0 && loop_readable(base, growth->fd, on_readable, growth) == 0)
		return growth;
	if (growth->fd >= 0)
		close(growth->fd);
	free(growth);
	return NULL;
}

int
file_watch_add(struct file_watch *growth, int fd)
{
	char path[64];

	snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
	return inotify_add_watch(growth->fd, path, IN_MODIFY);
}

void
file_watch_remove(struct file_watch *growth, int number)
{
	inotify_rm_watch(growth->fd, number);
}
