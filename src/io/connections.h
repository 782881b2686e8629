/* SPDX-License-Identifier: Apache-2.0 */
/*
 * connections.h: limits the connections of an HTTP server. When there are too many, the oldest idle or slow one is
 * dropped, so clients that only keep connections open cannot lock others out.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "io/tls_buffer.h"

#define CONNECTIONS_MAX 256 /* connection limit of a daemon, which has few scrapers and log readers */
#define ACCEPTS_MAX 32      /* accepts per loop iteration, so that established connections are served in between */
#define WAIT_S 30           /* seconds allowed to receive the headers, from the accept or the previous response */
#define ANSWER_S 30 /* seconds allowed to prepare and send a whole response, unless connections_hold() is used */
/* bytes of responses that clients have not read yet; a stream with flow control never has more than UNSENT_SMALL */
#define UNSENT_MAX (256 << 20)
#define UNSENT_SMALL (1 << 20)
#define INCOMPLETE_MAX (256 << 20) /* bytes of bodies that are still arriving */

struct bufferevent;
struct connections;
struct evbuffer;
struct evconnlistener;
struct event_base;
struct http_framing;

/* Limits the connections that its listeners accept to max in total, and starts their TLS. */
struct connections *connections_new(struct event_base *base, int max, enum tls_mode tls);
/* The listener is borrowed. */
void connections_add_listener(struct connections *connections, struct evconnlistener *listener);
/* Frees the bookkeeping, but does not close the connections. The event loop must not run afterwards. */
void connections_free(struct connections *connections);
/*
 * Reports a new connection. buffer need not have its descriptor yet; it is read after the current callback has
 * returned.
 */
void connections_accepted(struct connections *connections, struct bufferevent *buffer);
/*
 * Returns the framing state of the connection that has this input or output buffer, or NULL if it has been dropped. The
 * pointer is valid until the caller returns to the event loop.
 */
struct http_framing *connections_framing(struct connections *connections, const struct evbuffer *buffer);
/*
 * Reports that len bytes of an incomplete body are in memory for fd, or 0 at its end. Drops the connection with the
 * largest one if those of the held connections exceed INCOMPLETE_MAX together.
 */
void connections_receiving(struct connections *connections, int fd, size_t len);
/* Reports a request on fd. Returns the number of requests on that connection, including this one. */
int connections_request_seen(struct connections *connections, int fd);
/*
 * Holds the connection fd: it has no time limit and is not dropped for new ones until it is answered. Returns false if
 * half of the allowed connections are held already; the other half is reserved for short requests. Also returns
 * false if owner has used up its share of the held connections; see share.h.
 */
bool connections_hold(struct connections *connections, int fd, const char *owner);
/* Reports that the response on fd has been sent, and resets the framing state for the next request. */
void connections_answered(struct connections *connections, int fd);
/*
 * Reports that the last response on fd has been sent, and that the caller will close fd. Further input is discarded
 * until the client disconnects, for at most WAIT_S. Many clients read the response only after they have sent the whole
 * body, and would otherwise see a reset instead.
 */
void connections_linger(struct connections *connections, int fd);
/* Returns the number of connections, including those that were closed within the last second. */
int connections_count(const struct connections *connections);
/* Returns how many connections were dropped to make room or because they were too slow. */
uint64_t connections_dropped(const struct connections *connections);
