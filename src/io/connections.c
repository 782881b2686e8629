/* SPDX-License-Identifier: Apache-2.0 */
/*
 * connections.c: tracks the connections of an evhttp server and drops those that exceed a limit.
 */
#include "config.h"

#include "io/connections.h"

#include <errno.h>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <event2/listener.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>
#include <utlist.h>

#include "core/util/alloc.h"
#include "io/clock.h"
#include "io/http_framing.h"
#include "io/share.h"

#define SWEEP_S 1
#define ACCEPT_PAUSE_US 100000
#define DISCARD_BYTES (1 << 20) /* for each read */
/* Until connections_hold(). Otherwise, pipelined requests for a public file could exhaust the machine's TCP memory. */
#define KERNEL_UNSENT_MAX (128 * 1024)

enum connection_state {
	IDLE,      /* waiting for the headers of a request, or lingering */
	ANSWERING, /* a response is being prepared or written */
	HELD,      /* like ANSWERING, but without a time limit and not dropped for new ones */
	STATES
};

/*
 * evhttp has no callback for opened or closed connections, but it requests a buffer for each new one. A socket is
 * identified by its descriptor and inode: if the descriptor has another inode or none, the connection has been closed.
 */
struct connection {
	int fd;
	ino_t inode;
	enum connection_state state;
	int64_t since_ms;
	size_t received;      /* see connections_receiving() */
	struct event *linger; /* if set, fd is a duplicate that this module owns, and there are no buffers */
	int requests;
	const struct evbuffer *input, *output; /* evhttp may have freed them, unless is_connected() */
	struct http_framing framing;
	char owner[SHARE_OWNER_SIZE];   /* valid in the state HELD */
	struct connection *prev, *next; /* links in the list of all connections in this state, oldest first */
};

struct connections {
	struct event_base *base;
	struct evconnlistener **listeners;
	int listener_count;
	int max;
	enum tls_mode tls;
	struct connection *lists[STATES];
	int in_list[STATES];
	struct bufferevent *newest;         /* connection accepted in this loop iteration, not yet in a list */
	int accepted;                       /* number of connections accepted in this loop iteration */
	struct event *end_of_turn;          /* fires at the end of a loop iteration that accepted connections */
	struct event *listen_again, *sweep; /* timers: resume accepting; drop connections that are too slow */
	uint64_t dropped;
};

static void
enter_state(struct connections *c, struct connection *connection, enum connection_state state)
{
	connection->state = state;
	connection->since_ms = clock_boot_ms();
	connection->received = 0;
	DL_APPEND(c->lists[state], connection);
	c->in_list[state]++;
}

static void
unlink_connection(struct connections *c, struct connection *connection)
{
	DL_DELETE(c->lists[connection->state], connection);
	c->in_list[connection->state]--;
}

static void
forget_connection(struct connections *c, struct connection *connection)
{
	unlink_connection(c, connection);
	tls_buffer_end(connection->fd);
	if (connection->linger) {
		event_free(connection->linger);
		close(connection->fd);
	}
	free(connection);
}

static struct connection *
find_connection(struct connections *c, int fd)
{
	struct connection *found = NULL;

	for (int i = 0; i < STATES && !found; i++)
		DL_SEARCH_SCALAR(c->lists[i], found, fd, fd);
	return found;
}

static struct connection *
find_by_buffer(struct connections *c, const struct evbuffer *buffer)
{
	struct connection *connection;

	for (int i = 0; i < STATES; i++)
		DL_FOREACH (c->lists[i], connection)
			if (connection->input == buffer || connection->output == buffer)
				return connection;
	return NULL;
}

static bool
is_connected(const struct connection *connection)
{
	struct stat stat;

	return fstat(connection->fd, &stat) == 0 && S_ISSOCK(stat.st_mode) && stat.st_ino == connection->inode;
}

/* Shuts the socket down and forgets the connection. evhttp then sees end of file, and closes and frees it. */
static void
drop_connection(struct connections *c, struct connection *connection)
{
	if (is_connected(connection)) {
		shutdown(connection->fd, SHUT_RDWR);
		c->dropped += connection->state != IDLE || !connection->requests; /* not if it was merely kept open */
	}
	forget_connection(c, connection);
}

/*
 * While there are too many connections, drops the oldest one that is not HELD. Dropping the oldest gives a new client
 * time to send its request.
 */
static void
make_room(struct connections *c)
{
	struct connection *idle, *answering;

	while (connections_count(c) > c->max && ((idle = c->lists[IDLE]) || c->lists[ANSWERING])) {
		answering = c->lists[ANSWERING];
		drop_connection(c, !answering || (idle && idle->since_ms < answering->since_ms) ? idle : answering);
	}
}

static void
add_connection(struct connections *c, struct bufferevent *buffer)
{
	const struct evbuffer *input = bufferevent_get_input(buffer), *output = bufferevent_get_output(buffer);
	const int fd = bufferevent_getfd(buffer);
	struct connection *connection;
	struct stat stat;

	/* A connection whose descriptor or memory has been reused is closed. */
	while ((connection = find_connection(c, fd)) || (connection = find_by_buffer(c, input)) ||
	    (connection = find_by_buffer(c, output)))
		forget_connection(c, connection);
	if (fd < 0 || fstat(fd, &stat) != 0)
		return;
	connection = xcalloc(1, sizeof *connection);
	connection->fd = fd;
	connection->input = input;
	connection->output = output;
	connection->inode = stat.st_ino;
	tls_buffer_start(buffer, c->tls);
	enter_state(c, connection, IDLE);
	make_room(c);
}

/*
 * Starts tracking the connection that was accepted last. Its buffer has a descriptor by now, and no other callback can
 * have freed it yet.
 */
static void
add_newest(struct connections *c)
{
	struct timeval pause = { .tv_sec = SWEEP_S };

	if (!c->newest)
		return;
	add_connection(c, c->newest);
	c->newest = NULL;
	if (!evtimer_pending(c->sweep, NULL))
		evtimer_add(c->sweep, &pause);
}

static void
set_accepting(struct connections *c, bool accepts)
{
	for (int i = 0; i < c->listener_count; i++)
		(accepts ? evconnlistener_enable : evconnlistener_disable)(c->listeners[i]);
}

static void
on_end_of_turn(evutil_socket_t fd, short what, void *context)
{
	struct connections *c = context;
	struct timeval now = { 0 };

	(void)fd;
	(void)what;
	add_newest(c);
	if (c->accepted >= ACCEPTS_MAX && evtimer_add(c->listen_again, &now) != 0)
		set_accepting(c, true);
	c->accepted = 0;
}

static void
on_listen_again(evutil_socket_t fd, short what, void *context)
{
	struct connections *c = context;

	(void)fd;
	(void)what;
	set_accepting(c, true);
}

static void
on_pause_over(evutil_socket_t fd, short what, void *listener)
{
	(void)fd;
	(void)what;
	evconnlistener_enable(listener);
}

/* When descriptors have run out, the listener stays readable, and accepting again at once would be a busy loop. */
static void
on_accept_error(struct evconnlistener *listener, void *context)
{
	const struct timeval pause = { .tv_usec = ACCEPT_PAUSE_US };

	(void)context;
	if (event_base_once(evconnlistener_get_base(listener), -1, EV_TIMEOUT, on_pause_over, listener, &pause) == 0)
		evconnlistener_disable(listener);
}

static void
drop_late(struct connections *c, enum connection_state state, int64_t limit_ms)
{
	struct connection *connection, *next;

	DL_FOREACH_SAFE (c->lists[state], connection, next)
		if (clock_boot_ms() - connection->since_ms >= limit_ms)
			drop_connection(c, connection);
}

/* Drops the oldest large responses beyond UNSENT_MAX. Closed connections must have been forgotten. */
static void
drop_unread(struct connections *c)
{
	struct connection *connection, *next;
	size_t total = 0;

	DL_FOREACH (c->lists[HELD], connection)
		total += evbuffer_get_length(connection->output);
	DL_FOREACH_SAFE (c->lists[HELD], connection, next) {
		const size_t unsent = evbuffer_get_length(connection->output);

		if (total > UNSENT_MAX && unsent > UNSENT_SMALL) {
			total -= unsent;
			drop_connection(c, connection);
		}
	}
}

static void
on_sweep(evutil_socket_t fd, short what, void *context)
{
	struct connections *c = context;
	struct connection *connection, *next;
	struct timeval pause = { .tv_sec = SWEEP_S };

	(void)fd;
	(void)what;
	for (int i = 0; i < STATES; i++)
		DL_FOREACH_SAFE (c->lists[i], connection, next)
			if (!is_connected(connection))
				forget_connection(c, connection);
	drop_unread(c);
	drop_late(c, IDLE, WAIT_S * 1000);
	drop_late(c, ANSWERING, ANSWER_S * 1000);
	if (connections_count(c) > 0)
		evtimer_add(c->sweep, &pause);
}

/* Limits the bytes that the kernel queues for a client that does not read; 0 restores the default of megabytes. */
static void
limit_unsent(int fd, int bytes)
{
	setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &bytes, sizeof bytes);
}

struct connections *
connections_new(struct event_base *base, int max, enum tls_mode tls)
{
	struct connections *c = xcalloc(1, sizeof *c);

	c->max = max;
	c->tls = tls;
	c->base = base;
	c->end_of_turn = xcheck(event_new(base, -1, 0, on_end_of_turn, c));
	c->listen_again = xcheck(evtimer_new(base, on_listen_again, c));
	c->sweep = xcheck(evtimer_new(base, on_sweep, c));
	return c;
}

void
connections_add_listener(struct connections *c, struct evconnlistener *listener)
{
	c->listeners = xrealloc(c->listeners, (size_t)(c->listener_count + 1) * sizeof *c->listeners);
	c->listeners[c->listener_count++] = listener;
	evconnlistener_set_error_cb(listener, on_accept_error);
	limit_unsent(evconnlistener_get_fd(listener), KERNEL_UNSENT_MAX); /* accepted connections inherit it */
}

void
connections_free(struct connections *c)
{
	struct event *events[] = { c ? c->end_of_turn : NULL, c ? c->listen_again : NULL, c ? c->sweep : NULL };

	if (!c)
		return;
	for (int i = 0; i < STATES; i++)
		while (c->lists[i])
			forget_connection(c, c->lists[i]);
	for (int i = 0; i < 3; i++) {
		if (events[i])
			event_free(events[i]);
	}
	free(c->listeners);
	free(c);
}

void
connections_accepted(struct connections *c, struct bufferevent *buffer)
{
	add_newest(c);
	c->newest = buffer;
	if (++c->accepted >= ACCEPTS_MAX)
		set_accepting(c, false);
	event_active(c->end_of_turn, EV_TIMEOUT, 0);
}

struct http_framing *
connections_framing(struct connections *c, const struct evbuffer *buffer)
{
	struct connection *connection = find_by_buffer(c, buffer);

	return connection ? &connection->framing : NULL;
}

void
connections_receiving(struct connections *c, int fd, size_t len)
{
	struct connection *connection, *largest = c->lists[HELD];
	size_t total = 0;

	DL_FOREACH (c->lists[HELD], connection) {
		if (connection->fd == fd)
			connection->received = len;
		if (connection->received > largest->received)
			largest = connection;
		total += connection->received;
	}
	if (total > INCOMPLETE_MAX)
		drop_connection(c, largest);
}

int
connections_request_seen(struct connections *c, int fd)
{
	struct connection *connection = find_connection(c, fd);

	if (!connection)
		return 1;
	unlink_connection(c, connection);
	enter_state(c, connection, ANSWERING);
	return ++connection->requests;
}

bool
connections_hold(struct connections *c, int fd, const char *owner)
{
	struct connection *connection = find_connection(c, fd), *held;
	const size_t group_len = strcspn(owner, "/");
	const int unused = c->max / 2 - c->in_list[HELD];
	int owned = 0, in_group = 0;

	if (!connection)
		return false;
	if (connection->state == HELD)
		return true;
	DL_FOREACH (c->lists[HELD], held) {
		owned += strcmp(held->owner, owner) == 0;
		in_group += strncmp(held->owner, owner, group_len + 1) == 0;
	}
	if (!share_has_room(owner, in_group, unused))
		return false;
	if (owner[group_len] && !share_has_room_in_group(owned, in_group, unused))
		return false;
	snprintf(connection->owner, sizeof connection->owner, "%s", owner);
	unlink_connection(c, connection);
	enter_state(c, connection, HELD);
	limit_unsent(fd, 0);
	return true;
}

void
connections_answered(struct connections *c, int fd)
{
	struct connection *connection = find_connection(c, fd);

	if (!connection)
		return;
	unlink_connection(c, connection);
	enter_state(c, connection, IDLE);
	connection->framing = (struct http_framing){ 0 };
}

/* With MSG_TRUNC, TCP drops the data in the kernel, so it is neither copied nor decrypted. */
static void
on_unwanted_input(evutil_socket_t fd, short what, void *context)
{
	static char unused[DISCARD_BYTES];
	const ssize_t len = recv(fd, unused, sizeof unused, MSG_TRUNC | MSG_DONTWAIT);

	(void)what;
	if (len == 0 || (len < 0 && errno != EAGAIN && errno != EINTR))
		forget_connection(context, find_connection(context, fd));
}

void
connections_linger(struct connections *c, int fd)
{
	struct connection *connection = find_connection(c, fd), *closed;
	const int duplicate = connection ? fcntl(fd, F_DUPFD_CLOEXEC, 0) : -1;

	connections_answered(c, fd);
	if (duplicate < 0)
		return;
	if ((closed = find_connection(c, duplicate)))
		forget_connection(c, closed);
	tls_buffer_end(fd);
	connection->fd = duplicate;
	connection->input = connection->output = NULL;
	connection->linger = xcheck(event_new(c->base, duplicate, EV_READ | EV_PERSIST, on_unwanted_input, c));
	event_add(connection->linger, NULL);
}

int
connections_count(const struct connections *c)
{
	return c->in_list[IDLE] + c->in_list[ANSWERING] + c->in_list[HELD];
}

uint64_t
connections_dropped(const struct connections *c)
{
	return c->dropped;
}
