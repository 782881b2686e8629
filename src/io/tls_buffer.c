/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tls_buffer.c: replaces the callbacks that read and write the socket of a bufferevent. libevent still decides when
 * they run, so timeouts and watermarks work as without TLS.
 */
#include "config.h"

#include "io/tls_buffer.h"

#include <errno.h>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/bufferevent_struct.h>
#include <event2/event.h>
#include <poll.h>
#include <sys/param.h>
#include <sys/socket.h>

#include "base/tls.h"
#include "core/util/alloc.h"

#define HANDSHAKE_RECORD 22 /* the first byte of every TLS connection, and of no HTTP request */
#define READ_MAX (4 * TLS_RECORD_SIZE)

/* By descriptor, because libevent does not report when it frees a buffer. */
static struct tls **sessions;
static int session_count;

static struct tls *
find_session(int fd)
{
	return fd >= 0 && fd < session_count ? sessions[fd] : NULL;
}

bool
tls_buffer_is_active(int fd)
{
	return find_session(fd) != NULL;
}

void
tls_buffer_end(int fd)
{
	if (!find_session(fd))
		return;
	tls_free(sessions[fd]);
	sessions[fd] = NULL;
}

static void
report_failure(struct bufferevent *buffer, short what, short direction)
{
	bufferevent_disable(buffer, direction == BEV_EVENT_READING ? EV_READ : EV_WRITE);
	bufferevent_trigger_event(buffer, direction | (what == EV_TIMEOUT ? BEV_EVENT_TIMEOUT : BEV_EVENT_ERROR), 0);
}

/* Reads at least one whole record, even beyond the watermark, because no event would announce the rest of it. */
static void
on_readable(evutil_socket_t fd, short what, void *context)
{
	static char data[READ_MAX];
	struct bufferevent *buffer = context;
	struct tls *tls = what == EV_TIMEOUT ? NULL : find_session(fd);
	const size_t size = MIN(MAX(buffer->wm_read.high, TLS_RECORD_SIZE), READ_MAX);
	const ssize_t len = tls ? tls_receive(tls, data, size) : 0;

	if (len > 0) {
		evbuffer_unfreeze(buffer->input, 0);
		if (evbuffer_add(buffer->input, data, (size_t)len) != 0)
			out_of_memory();
		bufferevent_trigger(buffer, EV_READ, 0);
	} else if (len == 0 || errno != EAGAIN || tls_events(tls) != POLLIN) { /* a handshake fits an empty socket */
		report_failure(buffer, what, BEV_EVENT_READING);
	}
}

static void
on_writable(evutil_socket_t fd, short what, void *context)
{
	struct bufferevent *buffer = context;
	struct evbuffer *output = buffer->output;
	struct tls *tls = what == EV_TIMEOUT ? NULL : find_session(fd);
	const size_t size =
	    MAX(evbuffer_get_contiguous_space(output), MIN(evbuffer_get_length(output), TLS_RECORD_SIZE));
	const ssize_t len = tls && size ? tls_send(tls, xcheck(evbuffer_pullup(output, (ssize_t)size)), size) : 0;

	if (!tls || (len < 0 && errno != EAGAIN)) {
		report_failure(buffer, what, BEV_EVENT_WRITING);
		return;
	}
	evbuffer_unfreeze(output, 1);
	evbuffer_drain(output, (size_t)MAX(len, 0));
	if (evbuffer_get_length(output) > 0)
		return;
	event_del(&buffer->ev_write);
	bufferevent_trigger(buffer, EV_WRITE, 0);
}

static void
replace_callbacks(struct bufferevent *buffer, event_callback_fn on_input)
{
	const int fd = bufferevent_getfd(buffer);

	event_del(&buffer->ev_read);
	event_del(&buffer->ev_write);
	event_assign(&buffer->ev_read, buffer->ev_base, fd, EV_READ | EV_PERSIST, on_input, buffer);
	event_assign(&buffer->ev_write, buffer->ev_base, fd, EV_WRITE | EV_PERSIST, on_writable, buffer);
	bufferevent_enable(buffer, buffer->enabled);
}

static void
start_session(struct bufferevent *buffer, int fd)
{
	if (fd >= session_count)
		sessions = xrealloc(sessions, ((size_t)fd + 1) * sizeof *sessions);
	while (fd >= session_count)
		sessions[session_count++] = NULL;
	sessions[fd] = tls_accept(fd);
	replace_callbacks(buffer, on_readable);
}

static void
on_first_byte(evutil_socket_t fd, short what, void *context)
{
	char byte;
	const ssize_t len = what == EV_TIMEOUT ? 0 : recv(fd, &byte, 1, MSG_PEEK);

	if (len > 0 && byte == HANDSHAKE_RECORD)
		start_session(context, fd);
	else if (len > 0)
		bufferevent_setfd(context, fd); /* restores the callbacks of libevent */
	else if (len == 0 || errno != EAGAIN)
		report_failure(context, what, BEV_EVENT_READING);
}

void
tls_buffer_start(struct bufferevent *buffer, enum tls_mode mode)
{
	const int fd = bufferevent_getfd(buffer);

	tls_buffer_end(fd);
	if (mode == TLS_OPTIONAL)
		replace_callbacks(buffer, on_first_byte);
	else if (mode == TLS_REQUIRED)
		start_session(buffer, fd);
}
