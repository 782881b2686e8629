/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "io/connections.h"

#include <event2/bufferevent.h>
#include <event2/event.h>
#include <event2/listener.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <utlist.h>

#include "core/util/alloc.h"
#include "io/clock.h"

#define SWEEP_S 1
#define ACCEPT_PAUSE_US 100000

enum connection_state {
	WAITS,
	ANSWERED,
	STREAMS,
	DOINGS
};

/*
 * evhttp tells nobody when a connection begins or ends. It does ask for the buffer of a new one, and a socket is known
 * by descriptor and inode: when the descriptor has another inode, or none, the connection is over.
 */
struct connection {
	int fd;
	ino_t inode;
	enum connection_state doing;
	int64_t since_ms;
	int requests;
	struct connection *prev, *next; /* in the list of what it does, that which has done it longest first */
};

struct connections {
	struct evconnlistener *listener;
	struct connection *lists[DOINGS];
	int in_list[DOINGS];
	struct bufferevent *newest;         /* accepted in this turn of the loop, not yet in a list */
	int accepted;                       /* in this turn */
	struct event *settle;               /* at the end of this turn */
	struct event *listen_again, *sweep; /* timers */
	uint64_t dropped;
};

static void
connections_put(struct connections *c, struct connection *connection, enum connection_state doing)
{
	connection->doing = doing;
	connection->since_ms = clock_boot_ms();
	DL_APPEND(c->lists[doing], connection);
	c->in_list[doing]++;
}

static void
unlink_connection(struct connections *c, struct connection *connection)
{
	DL_DELETE(c->lists[connection->doing], connection);
	c->in_list[connection->doing]--;
}

static void
connections_forget(struct connections *c, struct connection *connection)
{
	unlink_connection(c, connection);
	free(connection);
}

static struct connection *
connections_find(struct connections *c, int fd)
{
	struct connection *found = NULL;

	for (int i = 0; i < DOINGS && !found; i++)
		DL_SEARCH_SCALAR(c->lists[i], found, fd, fd);
	return found;
}

static bool
is_connected(const struct connection *connection)
{
	struct stat stat;

	return fstat(connection->fd, &stat) == 0 && S_ISSOCK(stat.st_mode) && stat.st_ino == connection->inode;
}

/* evhttp sees the end of the connection and frees what belongs to it. */
static void
connections_drop(struct connections *c, struct connection *connection)
{
	if (is_connected(connection)) {
		shutdown(connection->fd, SHUT_RDWR);
		c->dropped++;
	}
	connections_forget(c, connection);
}

/*
 * Drops the connection that has been idle, or slow to read its answer, for longest. So a new one always has time to
 * ask.
 */
static void
make_room(struct connections *c)
{
	struct connection *waits, *answered;

	while (connections_count(c) > CONNECTIONS_MAX && ((waits = c->lists[WAITS]) || c->lists[ANSWERED])) {
		answered = c->lists[ANSWERED];
		connections_drop(c, !answered || (waits && waits->since_ms < answered->since_ms) ? waits : answered);
	}
}

static void
connections_add(struct connections *c, int fd)
{
	struct connection *connection = connections_find(c, fd);
	struct stat stat;

	if (connection)
		connections_forget(c, connection); /* its descriptor has been given to the new one */
	if (fd < 0 || fstat(fd, &stat) != 0)
		return;
	connection = xcalloc(1, sizeof *connection);
	connection->fd = fd;
	connection->inode = stat.st_ino;
	connections_put(c, connection, WAITS);
	make_room(c);
}

/* The one accepted before has its descriptor by now, and nothing else has run that could have freed it. */
static void
add_newest(struct connections *c)
{
	struct timeval pause = { .tv_sec = SWEEP_S };

	if (!c->newest)
		return;
	connections_add(c, bufferevent_getfd(c->newest));
	c->newest = NULL;
	if (!evtimer_pending(c->sweep, NULL))
		evtimer_add(c->sweep, &pause);
}

static void
on_settle(evutil_socket_t fd, short what, void *context)
{
	struct connections *c = context;
	struct timeval now = { 0 };

	(void)fd;
	(void)what;
	add_newest(c);
	if (c->accepted >= ACCEPTS_MAX && evtimer_add(c->listen_again, &now) != 0)
		evconnlistener_enable(c->listener);
	c->accepted = 0;
}

static void
on_listen_again(evutil_socket_t fd, short what, void *context)
{
	struct connections *c = context;

	(void)fd;
	(void)what;
	evconnlistener_enable(c->listener);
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
drop_late(struct connections *c, enum connection_state doing, int64_t limit_ms)
{
	while (c->lists[doing] && clock_boot_ms() - c->lists[doing]->since_ms >= limit_ms)
		connections_drop(c, c->lists[doing]);
}

static void
on_sweep(evutil_socket_t fd, short what, void *context)
{
	struct connections *c = context;
	struct connection *connection, *next;
	struct timeval pause = { .tv_sec = SWEEP_S };

	(void)fd;
	(void)what;
	for (int i = 0; i < DOINGS; i++)
		DL_FOREACH_SAFE (c->lists[i], connection, next)
			if (!is_connected(connection))
				connections_forget(c, connection);
	drop_late(c, WAITS, WAIT_S * 1000);
	drop_late(c, ANSWERED, ANSWER_S * 1000);
	if (connections_count(c) > 0)
		evtimer_add(c->sweep, &pause);
}

struct connections *
connections_new(struct event_base *base, struct evconnlistener *listener)
{
	struct connections *c = xcalloc(1, sizeof *c);

	c->listener = listener;
	c->settle = xcheck(event_new(base, -1, 0, on_settle, c));
	c->listen_again = xcheck(evtimer_new(base, on_listen_again, c));
	c->sweep = xcheck(evtimer_new(base, on_sweep, c));
	evconnlistener_set_error_cb(listener, on_accept_error);
	return c;
}

void
connections_free(struct connections *c)
{
	struct event *events[] = { c ? c->settle : NULL, c ? c->listen_again : NULL, c ? c->sweep : NULL };

	if (!c)
		return;
	for (int i = 0; i < DOINGS; i++)
		while (c->lists[i])
			connections_forget(c, c->lists[i]);
	for (int i = 0; i < 3; i++) {
		if (events[i])
			event_free(events[i]);
	}
	free(c);
}

void
connections_accepted(struct connections *c, struct bufferevent *buffer)
{
	add_newest(c);
	c->newest = buffer;
	if (++c->accepted >= ACCEPTS_MAX)
		evconnlistener_disable(c->listener);
	event_active(c->settle, EV_TIMEOUT, 0);
}

int
connections_request_seen(struct connections *c, int fd)
{
	struct connection *connection = connections_find(c, fd);

	if (!connection)
		return 1;
	unlink_connection(c, connection);
	connections_put(c, connection, ANSWERED);
	return ++connection->requests;
}

bool
connections_streams(struct connections *c, int fd)
{
	struct connection *connection = connections_find(c, fd);

	if (!connection || c->in_list[STREAMS] >= STREAMS_MAX)
		return false;
	unlink_connection(c, connection);
	connections_put(c, connection, STREAMS);
	return true;
}

void
connections_answered(struct connections *c, int fd)
{
	struct connection *connection = connections_find(c, fd);

	if (!connection)
		return;
	unlink_connection(c, connection);
	connections_put(c, connection, WAITS);
}

int
connections_count(const struct connections *c)
{
	return c->in_list[WAITS] + c->in_list[ANSWERED] + c->in_list[STREAMS];
}

uint64_t
connections_dropped(const struct connections *c)
{
	return c->dropped;
}
