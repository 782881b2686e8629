/* SPDX-License-Identifier: Apache-2.0 */
/*
 * channel.c: length-prefixed frames over a stream socket.
 */
#include "config.h"

#include "io/channel.h"

#include <errno.h>
#include <event2/buffer.h>
#include <event2/event.h>
#include <poll.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "core/util/alloc.h"
#include "io/clock.h"
#include "io/loop.h"
#include "io/timer.h"

#define READ_MAX (256 * 1024) /* bytes per loop iteration, so that other events are not starved */
#define LATER_MS 50 /* see channel_send_later(); longer than a task for which a wake-up is a noticeable cost */

struct channel {
	int fd;
	struct event *readable, *writable;
	struct evbuffer *in, *out;
	struct timer *later; /* sends the frames of channel_send_later() if no other frame follows */
	const struct channel_callbacks *callbacks;
	void *context;
	bool writing;        /* on_writable() is scheduled */
	bool waiting;        /* the socket buffer is full; waiting for the peer to read */
	bool calling, freed; /* a callback is running; channel_free() was called during it */
	bool is_closed;      /* the closed callback has been called */
};

static void
channel_destroy(struct channel *channel)
{
	if (channel->readable)
		event_free(channel->readable);
	if (channel->writable)
		event_free(channel->writable);
	if (channel->in)
		evbuffer_free(channel->in);
	if (channel->out)
		evbuffer_free(channel->out);
	timer_free(channel->later);
	close(channel->fd);
	free(channel);
}

static void
notify_closed(struct channel *channel)
{
	if (channel->is_closed)
		return;
	channel->is_closed = true;
	event_del(channel->readable);
	event_del(channel->writable);
	channel->calling = true;
	channel->callbacks->closed(channel->context);
	channel->calling = false;
}

/* Passes all complete frames in the input buffer to the callback. Returns false if a frame length is invalid. */
static bool
deliver_frames(struct channel *channel)
{
	uint32_t len;

	while (!channel->freed && evbuffer_copyout(channel->in, &len, sizeof len) == sizeof len) {
		if (len > CHANNEL_FRAME_MAX)
			return false;
		if (evbuffer_get_length(channel->in) < sizeof len + len)
			return true;
		const char *frame = xcheck(evbuffer_pullup(channel->in, (ev_ssize_t)(sizeof len + len)));
		channel->callbacks->frame(channel->context, frame + sizeof len, len);
		evbuffer_drain(channel->in, sizeof len + len);
	}
	return true;
}

static void
on_readable(evutil_socket_t fd, short what, void *context)
{
	struct channel *channel = context;
	int got = evbuffer_read(channel->in, fd, READ_MAX);

	(void)what;
	if (got < 0 && (errno == EAGAIN || errno == EINTR))
		return;
	/* Do not mistake our own lack of memory for a dead peer: that would end the tasks that the peer runs for us. */
	if (got < 0 && errno == ENOMEM)
		out_of_memory();
	bool open = got > 0;
	channel->calling = true;
	if (!deliver_frames(channel))
		open = false;
	if (!channel->freed && channel->callbacks->rest)
		channel->callbacks->rest(channel->context);
	channel->calling = false;
	if (!open && !channel->freed)
		notify_closed(channel);
	if (channel->freed)
		channel_destroy(channel);
}

static void
on_writable(evutil_socket_t fd, short what, void *context)
{
	struct channel *channel = context;

	(void)what;
	/*
	 * A write error is reported later as end of file on the reading side, after the peer's remaining frames. Shut
	 * down our sending side, so that the peer never receives data that follows a gap.
	 */
	if (evbuffer_get_length(channel->out) > 0 && evbuffer_write(channel->out, fd) < 0 && errno != EAGAIN &&
	    errno != EINTR) {
		evbuffer_drain(channel->out, evbuffer_get_length(channel->out));
		shutdown(fd, SHUT_WR);
	}
	bool rest = evbuffer_get_length(channel->out) > 0;
	if (rest && !channel->waiting && event_add(channel->writable, NULL) != 0)
		out_of_memory();
	if (!rest && channel->waiting)
		event_del(channel->writable);
	channel->writing = channel->waiting = rest;
}

/* Defers the write to the end of this loop iteration, which batches frames and saves a poll for writability. */
static void
schedule_write(void *context)
{
	struct channel *channel = context;

	timer_stop(channel->later);
	if (channel->writing || channel->is_closed || channel->freed)
		return;
	event_active(channel->writable, EV_WRITE, 0);
	channel->writing = true;
}

struct channel *
channel_new(struct event_base *base, int fd, const struct channel_callbacks *callbacks, void *context)
{
	struct channel *channel = xcalloc(1, sizeof *channel);

	channel->fd = fd;
	channel->callbacks = callbacks;
	channel->context = context;
	channel->in = xcheck(evbuffer_new());
	channel->out = xcheck(evbuffer_new());
	channel->later = timer_new(base, schedule_write, channel);
	channel->readable = xcheck(event_new(base, fd, EV_READ | EV_PERSIST, on_readable, channel));
	channel->writable = xcheck(event_new(base, fd, EV_WRITE | EV_PERSIST, on_writable, channel));
	if (evutil_make_socket_nonblocking(fd) != 0 || event_add(channel->readable, NULL) != 0) {
		channel_destroy(channel);
		return NULL;
	}
	return channel;
}

void
channel_free(struct channel *channel)
{
	if (!channel)
		return;
	if (!channel->calling) {
		channel_destroy(channel);
		return;
	}
	channel->freed = true;
	event_del(channel->readable);
	event_del(channel->writable);
}

static int
queue_frame(struct channel *channel, const char *data, size_t len)
{
	uint32_t prefix = (uint32_t)len;

	if (channel->is_closed || channel->freed)
		return 0;
	if (len > CHANNEL_FRAME_MAX || evbuffer_expand(channel->out, sizeof prefix + len) != 0)
		return -1;
	evbuffer_add(channel->out, &prefix, sizeof prefix);
	evbuffer_add(channel->out, data, len);
	return 0;
}

int
channel_send(struct channel *channel, const char *data, size_t len)
{
	schedule_write(channel);
	return queue_frame(channel, data, len);
}

int
channel_send_later(struct channel *channel, const char *data, size_t len)
{
	/* Frames that are already queued have a write scheduled, which must not be postponed. */
	if (channel_queued(channel) == 0)
		timer_set(channel->later, LATER_MS);
	return queue_frame(channel, data, len);
}

int
channel_flush(struct channel *channel, int timeout_ms)
{
	int64_t deadline = clock_boot_ms() + timeout_ms;

	while (evbuffer_get_length(channel->out) > 0) {
		if (evbuffer_write(channel->out, channel->fd) >= 0)
			continue;
		if (errno != EAGAIN && errno != EINTR)
			return -1;
		int64_t left = deadline - clock_boot_ms();
		struct pollfd poll_fd = { .fd = channel->fd, .events = POLLOUT };
		if (left <= 0 || (poll(&poll_fd, 1, (int)left) < 0 && errno != EINTR))
			return -1;
	}
	return 0;
}

size_t
channel_queued(const struct channel *channel)
{
	return evbuffer_get_length(channel->out);
}

bool
channel_has_input(const struct channel *channel)
{
	int bytes = 0;

	return ioctl(channel->fd, FIONREAD, &bytes) == 0 && bytes > 0;
}
