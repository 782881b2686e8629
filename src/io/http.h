/* SPDX-License-Identifier: Apache-2.0 */
/*
 * http.h: a small HTTP/1.1 server with immediate, deferred and streamed responses. Every part of a request has a limit;
 * connections.h limits the connections. Malformed requests are refused before they reach the handler.
 *
 * The handler is called as soon as the headers have arrived. It authenticates the request, calls http_hold(), and then
 * reads the body with http_receive(). If it replies instead, the body is discarded and the connection is closed.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "io/tls_buffer.h"

/*
 * A daemon's limit for the request line and headers, in bytes: enough for a bearer token and the headers that a browser
 * adds.
 */
#define HTTP_HEADERS_MAX 8192
/* bytes after the headers that are read without http_hold(): the start of the body, or pipelined requests */
#define HTTP_UNAUTHENTICATED_MAX 4096
#define HTTP_LENGTH_UNKNOWN UINT64_MAX
#define HTTP_QUIET_S 30        /* the longest time without progress while reading a request or writing a response */
#define HTTP_PIECE_MAX 65536   /* unsent bytes at which a stream should wait for ready(); bounds its memory */
#define HTTP_REQUESTS_MAX 1000 /* requests per connection, so that no connection lasts forever */
/* Goes with status 403. */
#define HTTP_NEEDS_TLS "only /livez, /readyz and /metrics are served without TLS; use https"

struct event_base;
struct http_request;
struct http_server;

struct http_conf {
	size_t headers_max;  /* bytes, including the request line */
	bool accepts_bodies; /* false = accept only GET and HEAD */
	int connections_max; /* see connections.h */
	enum tls_mode tls;
	/* Returns the JSON body for a request that is refused before the handler, to be freed. NULL = plain text. */
	char *(*format_error)(int code, const char *why);
};

/* Called in the event loop for each request. It must reply, start a stream, or call http_defer(). */
typedef void http_handle_fn(void *context, struct http_request *request);

/*
 * Serves requests on the listening stream socket fd, and takes ownership of it. conf is copied. Returns NULL if fd
 * cannot be watched.
 */
struct http_server *http_server_new(struct event_base *base, int fd, const struct http_conf *conf,
    http_handle_fn *handle, void *context);
/* Also serves the listening stream socket fd, and takes ownership of it. Returns false if fd cannot be watched. */
bool http_server_add_socket(struct http_server *server, int fd);
/* Closes all connections, and calls gone() for the requests that are in progress. */
void http_server_free(struct http_server *server);
/* Sets a function to call before each response. path is NULL if the request did not reach the handler. */
void http_server_on_answer(struct http_server *server, void (*on_answer)(void *context, const char *path, int code));
int http_server_connections(const struct http_server *server);
uint64_t http_server_dropped(const struct http_server *server); /* see connections_dropped() */

/* ---- the request; its strings are valid until it ends ---- */

/* Returns "GET" (also for HEAD, whose body is omitted automatically), "POST", "PUT" or "DELETE". */
const char *http_method(const struct http_request *request);
/* Returns whether the request has arrived with TLS. */
bool http_is_encrypted(const struct http_request *request);
bool http_is_head(const struct http_request *request);
/* Returns whether the client supports chunked responses, in which a truncated stream is always recognizable. */
bool http_has_chunks(const struct http_request *request);
/* Returns the numeric address of the socket's peer, without the port. */
const char *http_peer(const struct http_request *request);
/* Returns the target of the request line, exactly as it was sent. */
const char *http_target(const struct http_request *request);
/* Returns the decoded path, which contains no NUL. */
const char *http_path(const struct http_request *request);
/* Returns the length of the segment that begins at this pointer into http_path(). An encoded slash does not end it. */
size_t http_segment_length(const struct http_request *request, const char *segment);
/* Returns the decoded value of a query parameter, or NULL. */
const char *http_query(const struct http_request *request, const char *name);
/* Returns the name of the query parameter with that index and sets *value, or returns NULL after the last one. */
const char *http_query_at(const struct http_request *request, int index, const char **value);
/* Returns the first header with that name, or NULL. */
const char *http_request_header(const struct http_request *request, const char *name);
/* Before http_receive(): returns the declared bytes of the body, or HTTP_LENGTH_UNKNOWN if it is chunked. */
uint64_t http_body_length(const struct http_request *request);
/* After http_receive(): returns the body, which is not NUL-terminated, once. The caller frees it. */
char *http_take_body(struct http_request *request, size_t *len);
/* Returns whether the request has "Authorization: Bearer TOKEN". The time taken reveals only the token's length. */
bool http_bearer_is(const struct http_request *request, const char *token);

/* ---- the response ---- */

/* Adds a header to a response that has not begun yet. Without a Cache-Control header, it gets "no-store". */
void http_header(struct http_request *request, const char *name, const char *value);
/* Replies with UTF-8 text and ends the request. */
void http_reply(struct http_request *request, int code, const char *text);
/* Replies with data of the given media type and ends the request. */
void http_reply_as(struct http_request *request, int code, const char *type, const void *data, size_t len);

struct http_stream_callbacks {
	void (*ready)(void *context); /* everything that was sent has been written to the socket */
	void (*gone)(void *context);  /* the connection is closed, and the request must not be used any more */
};

/* Lets the handler return before it has replied. gone() is called if the connection closes before the reply. */
void http_defer(struct http_request *request, const struct http_stream_callbacks *callbacks, void *context);

enum http_body_status {
	HTTP_BODY_COMPLETE,
	HTTP_BODY_TOO_LARGE,
	HTTP_BODY_MALFORMED, /* only a chunked one */
};

typedef void http_received_fn(void *context, enum http_body_status status);

/*
 * After http_defer(): reads a body of at most max bytes, and calls on_received, possibly before it returns. Without
 * http_hold(), the body and its chunk headers are also limited to HTTP_UNAUTHENTICATED_MAX. Do not reply in between.
 */
void http_receive(struct http_request *request, size_t max, http_received_fn *on_received);
/*
 * Lets the response take longer than ANSWER_S, and keeps the connection from being dropped to make room for others.
 * Returns false if too many connections are already held in this way, in total or by this owner; see share.h.
 */
bool http_hold(struct http_request *request, const char *owner);
/*
 * Begins a response with the given status and media type, and exempts the connection from limits as http_hold() does.
 * The response is chunked unless it has the header Content-Length. Returns false if the request has ended instead: it
 * was HEAD, or http_hold() failed and the client got status 503.
 */
bool http_stream(struct http_request *request, int code, const char *type,
    const struct http_stream_callbacks *callbacks, void *context);
/* Appends data to the stream. ready() follows unless len is 0. */
void http_stream_send(struct http_request *request, const void *data, size_t len);
/* Returns the number of bytes that have not been written to the socket yet. */
size_t http_stream_backlog(const struct http_request *request);
/* Ends the stream and the request. */
void http_stream_end(struct http_request *request);
/*
 * Writes the data that is still unsent, then closes the connection without the last chunk, which clients report as an
 * error. Requires http_has_chunks() and an earlier http_stream_send(). gone() follows.
 */
void http_stream_abort(struct http_request *request);
/* Resets the connection, which every client reports as an error but which may discard data. gone() follows. */
void http_stream_break(struct http_request *request);
