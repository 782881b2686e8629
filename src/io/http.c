/* SPDX-License-Identifier: Apache-2.0 */
/*
 * http.c: the HTTP server, on top of libevent's evhttp.
 */
#include "config.h"

#include "io/http.h"

#include <assert.h>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <event2/http.h>
#include <event2/http_struct.h>
#include <event2/keyvalq_struct.h>
#include <event2/listener.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>
#include <sys/queue.h>
#include <sys/socket.h>
#include <unistd.h>

#include "core/util/alloc.h"
#include "io/connections.h"
#include "io/http_framing.h"

#define PLAIN "text/plain; charset=utf-8"
#define ERROR_PAGE_END "</BODY></HTML>\n" /* the end of the error pages that evhttp generates */
/* All methods that evhttp parses, so that the response to an unsupported one can list the allowed ones. */
#define METHODS \
	(EVHTTP_REQ_GET | EVHTTP_REQ_HEAD | EVHTTP_REQ_POST | EVHTTP_REQ_PUT | EVHTTP_REQ_DELETE | \
	    EVHTTP_REQ_OPTIONS | EVHTTP_REQ_TRACE | EVHTTP_REQ_CONNECT | EVHTTP_REQ_PATCH)

struct http_server {
	struct evhttp *http;
	struct http_conf conf;
	struct connections *connections;
	http_handle_fn *handle;
	void (*on_answer)(void *context, const char *path, int code);
	void *context;
};

struct http_request {
	struct http_server *server;
	struct evhttp_request *request;
	struct evkeyvalq query;
	char *path;
	int fd;        /* the socket of the request's connection */
	bool failed;   /* a header could not be added, so the response would be wrong */
	bool aborting; /* close the connection when the output has been written */
	const struct http_stream_callbacks *callbacks;
	void *context;
	struct {
		uint64_t unread;
		char *next; /* where the next byte goes; NULL = discard it */
		void (*on_received)(void *context);
		bufferevent_event_cb on_event; /* evhttp's callback, while http_receive() has replaced it */
	} body;                                /* only with bodies_on_demand */
};

static void
close_soon(struct bufferevent *buffer)
{
	bufferevent_trigger_event(buffer, BEV_EVENT_READING | BEV_EVENT_ERROR, BEV_TRIG_DEFER_CALLBACKS);
}

/*
 * evhttp does not limit the length of a chunk's size line. If such a line fills the input buffer, nothing is consumed
 * and nothing more is read, and libevent calls the parser in an endless loop. No valid line is that long.
 */
static void
on_input(struct evbuffer *input, const struct evbuffer_cb_info *change, void *buffer)
{
	size_t input_max;

	(void)change;
	bufferevent_getwatermark(buffer, EV_READ, NULL, &input_max);
	if (evbuffer_get_length(input) >= input_max && evbuffer_search(input, "\n", 1, NULL).pos < 0)
		close_soon(buffer);
}

/* Runs before evhttp sees the new bytes. */
static void
on_input_added(struct evbuffer *input, const struct evbuffer_cb_info *change, void *context)
{
	const struct http_server *server = context;
	struct http_framing *framing = change->n_added ? connections_framing(server->connections, input) : NULL;
	struct evbuffer_iovec piece;
	struct evbuffer_ptr position;

	for (size_t left = change->n_added; framing && left > 0; left -= piece.iov_len) {
		evbuffer_ptr_set(input, &position, evbuffer_get_length(input) - left, EVBUFFER_PTR_SET);
		evbuffer_peek(input, 1, &position, &piece, 1);
		assert(piece.iov_len > 0 && piece.iov_len <= left);
		framing->hides_body = server->conf.bodies_on_demand;
		http_framing_scan(framing, piece.iov_base, piece.iov_len);
	}
	if (framing)
		connections_received(server->connections, input, change->n_added, server->conf.body_max);
}

/*
 * evhttp answers malformed and oversized requests itself, with an HTML page, and has no hook to change that. This
 * callback watches the output of a connection while it has no request, and replaces such a page before it is sent.
 */
static void
on_early_output(struct evbuffer *output, const struct evbuffer_cb_info *change, void *context)
{
	const struct http_server *server = context;

	if (!change->n_added || evbuffer_search(output, ERROR_PAGE_END, strlen(ERROR_PAGE_END), NULL).pos < 0)
		return;
	const struct http_framing *framing = connections_framing(server->connections, output);
	const char *problem = framing ? framing->problem : NULL;
	/* evhttp also reports an invalid chunk as too large. */
	const bool too_large = !problem && evbuffer_search(output, "<TITLE>413", 10, NULL).pos >= 0;
	const int code = too_large ? HTTP_ENTITYTOOLARGE : HTTP_BADREQUEST;
	char *body =
	    server->conf.format_error(code, problem ? problem : "malformed HTTP request, or its headers are too long");

	/* The start of the buffer is frozen so that only the bufferevent can remove data. */
	evbuffer_unfreeze(output, 1);
	evbuffer_drain(output, evbuffer_get_length(output));
	evbuffer_add_printf(output,
	    "HTTP/1.1 %d %s\r\nContent-Type: application/json\r\nContent-Length: %zu\r\nConnection: close\r\n\r\n%s",
	    code, code == HTTP_BADREQUEST ? "Bad Request" : "Content Too Large", strlen(body), body);
	free(body);
}

static void
watch_early_output(struct http_server *server, struct bufferevent *buffer)
{
	if (server->conf.format_error)
		xcheck(evbuffer_add_cb(bufferevent_get_output(buffer), on_early_output, server));
}

static struct bufferevent *
on_connection(struct event_base *base, void *context)
{
	struct http_server *server = context;
	const struct http_conf *conf = &server->conf;
	struct bufferevent *buffer =
	    xcheck(conf->new_buffer ? conf->new_buffer(base) : bufferevent_socket_new(base, -1, BEV_OPT_CLOSE_ON_FREE));

	xcheck(evbuffer_add_cb(bufferevent_get_input(buffer), on_input, buffer));
	xcheck(evbuffer_add_cb(bufferevent_get_input(buffer), on_input_added, server));
	/* evhttp leaves a body in the input buffer until it is complete. */
	bufferevent_setwatermark(buffer, EV_READ, 0, 2 * conf->headers_max + conf->body_max);
	watch_early_output(server, buffer);
	connections_accepted(server->connections, buffer);
	return buffer;
}

static struct bufferevent *
buffer_of(struct evhttp_request *raw)
{
	return evhttp_connection_get_bufferevent(evhttp_request_get_connection(raw));
}

static int
fd_of(struct evhttp_request *raw)
{
	return bufferevent_getfd(buffer_of(raw));
}

/* The whole response has been written to the socket. */
static void
on_answered(struct evhttp_request *raw, void *context)
{
	struct http_server *server = context;

	watch_early_output(server, buffer_of(raw));
	connections_answered(server->connections, fd_of(raw));
}

static void
free_request(struct http_request *request)
{
	evhttp_clear_headers(&request->query);
	free(request->path);
	free(request);
}

/* ---- requests that never reach the handler ---- */

static int
count_header(const struct http_request *request, const char *name)
{
	const struct evkeyvalq *headers = evhttp_request_get_input_headers(request->request);
	const struct evkeyval *header;
	int count = 0;

	TAILQ_FOREACH (header, headers, next)
		count += strcasecmp(header->key, name) == 0;
	return count;
}

static bool
has_body(const struct http_request *request)
{
	const char *length = http_request_header(request, "Content-Length");

	return count_header(request, "Transfer-Encoding") > 0 || (length && strcmp(length, "0") != 0) ||
	    request->body.unread > 0;
}

/* Returns whether a proxy and evhttp could disagree about where the body ends. */
static bool
has_ambiguous_length(const struct http_request *request)
{
	const char *encoding = http_request_header(request, "Transfer-Encoding");

	return count_header(request, "Transfer-Encoding") + count_header(request, "Content-Length") > 1 ||
	    (encoding && (strcasecmp(encoding, "chunked") != 0 || !http_has_chunks(request)));
}

/* Returns NULL, or the reason for refusing the request. number counts the requests of its connection, from 1. */
static const char *
find_problem(const struct http_request *request, int number, int *code)
{
	const struct http_framing *framing =
	    connections_framing(request->server->connections, bufferevent_get_input(buffer_of(request->request)));
	const char *method = http_method(request);
	const bool reads = strcmp(method, "GET") == 0, may_write = request->server->conf.body_max > 0;
	const int hosts = count_header(request, "Host");

	*code = HTTP_BADMETHOD;
	if (!*method || (!reads && !may_write))
		return may_write ? "unsupported request method" : "only GET and HEAD";
	*code = HTTP_BADREQUEST;
	/* evhttp would take the body of a HEAD request for the next request. */
	if (reads && has_body(request))
		return "GET and HEAD requests must not have a body";
	if (has_ambiguous_length(request))
		return "a request needs either one Content-Length header or, in HTTP/1.1, Transfer-Encoding: chunked";
	if (!framing || number > framing->valid_requests)
		return framing && framing->problem ? framing->problem : "malformed HTTP request";
	if (hosts > 1 || (hosts == 0 && http_has_chunks(request)))
		return "HTTP/1.1 requires exactly one Host header";
	if (request->server->conf.bodies_on_demand && count_header(request, "Transfer-Encoding") > 0)
		return "this server needs a Content-Length header instead of a chunked body";
	return NULL;
}

/*
 * Parses the query string into request->query, and returns false if it is malformed. evhttp accepts only "name=value",
 * so "?verbose" is first changed to "?verbose=".
 */
static bool
read_query(struct http_request *request, const char *query)
{
	char *complete = xmalloc(2 * strlen(query) + 2), *end = complete;

	while (*query) {
		size_t len = strcspn(query, "&");

		if (len > 0)
			end += sprintf(end, "%s%.*s%s", end > complete ? "&" : "", (int)len, query,
			    memchr(query, '=', len) ? "" : "=");
		query += len + (query[len] == '&');
	}
	*end = '\0';
	int error = evhttp_parse_query_str(complete, &request->query);
	free(complete);
	return error == 0;
}

static bool
read_uri(struct http_request *request)
{
	const struct evhttp_uri *uri = evhttp_request_get_evhttp_uri(request->request);
	const char *path = uri ? evhttp_uri_get_path(uri) : NULL, *query = uri ? evhttp_uri_get_query(uri) : NULL;
	size_t len = 0;

	request->path = path ? xcheck(evhttp_uridecode(path, 0, &len)) : NULL;
	return request->path && strlen(request->path) == len &&
	    (!query || (!strstr(query, "%00") && read_query(request, query)));
}

/* Replies with an error and closes the connection, so that no data after the refused request is parsed. */
static void
refuse_request(struct http_request *request, int code, const char *why)
{
	const struct http_conf *conf = &request->server->conf;
	char *body = conf->format_error ? conf->format_error(code, why) : xasprintf("%s\n", why);

	http_header(request, "Connection", "close");
	if (code == HTTP_BADMETHOD)
		http_header(request, "Allow", conf->body_max ? "GET, HEAD, POST, PUT, DELETE" : "GET, HEAD");
	free(request->path);
	request->path = NULL;
	http_reply_as(request, code, conf->format_error ? "application/json" : PLAIN, body, strlen(body));
	free(body);
}

/* With bodies_on_demand, all further input of the connection is the body, which evhttp does not know about. */
static void
take_over_input(struct http_request *request)
{
	struct bufferevent *buffer = buffer_of(request->request);
	struct evbuffer *input = bufferevent_get_input(buffer);
	const struct http_framing *framing = connections_framing(request->server->connections, input);

	request->body.unread = framing ? framing->hidden_length : 0;
	evbuffer_remove_cb(input, on_input, buffer);
	evbuffer_remove_cb(input, on_input_added, request->server);
	bufferevent_set_max_single_write(buffer, UNSENT_SMALL); /* the default of 16 kB is slow for large files */
}

static void
on_request(struct evhttp_request *raw, void *context)
{
	struct http_server *server = context;
	struct http_request *request = xcalloc(1, sizeof *request);
	int requests = connections_request_seen(server->connections, fd_of(raw)), code;

	evhttp_request_set_on_complete_cb(raw, on_answered, server);
	TAILQ_INIT(&request->query);
	request->server = server;
	request->request = raw;
	request->fd = fd_of(raw);
	evbuffer_remove_cb(bufferevent_get_output(buffer_of(raw)), on_early_output, server);
	if (server->conf.bodies_on_demand)
		take_over_input(request);
	const char *problem = find_problem(request, requests, &code);
	if (!problem && !read_uri(request))
		problem = "invalid path or query";
	if (problem) {
		refuse_request(request, code, problem);
		return;
	}
	if (requests >= HTTP_REQUESTS_MAX || server->conf.bodies_on_demand)
		http_header(request, "Connection", "close");
	server->handle(server->context, request);
}

/* ---- the server ---- */

struct http_server *
http_server_new(struct event_base *base, int fd, const struct http_conf *conf, http_handle_fn *handle, void *context)
{
	static const struct http_conf preset = { .headers_max = HTTP_HEADERS_MAX, .connections_max = CONNECTIONS_MAX };
	struct http_server *server = xcalloc(1, sizeof *server);

	conf = conf ? conf : &preset;
	server->conf = *conf;
	server->http = xcheck(evhttp_new(base));
	server->handle = handle;
	server->context = context;
	struct evhttp_bound_socket *bound = evhttp_accept_socket_with_handle(server->http, fd);
	if (!bound) {
		close(fd);
		http_server_free(server);
		return NULL;
	}
	server->connections = connections_new(base, evhttp_bound_socket_get_listener(bound), conf->connections_max);
	evhttp_set_max_headers_size(server->http, (ev_ssize_t)conf->headers_max);
	evhttp_set_max_body_size(server->http, conf->body_max ? (ev_ssize_t)conf->body_max : HTTP_REFUSED_BODY_MAX);
	/* Most clients read the response only after they have sent the whole body, so an oversized one is discarded. */
	evhttp_set_flags(server->http, conf->body_max ? EVHTTP_SERVER_LINGERING_CLOSE : 0);
	evhttp_set_timeout(server->http, HTTP_QUIET_S);
	evhttp_set_allowed_methods(server->http, METHODS);
	evhttp_set_default_content_type(server->http, NULL);
	evhttp_set_bevcb(server->http, on_connection, server);
	evhttp_set_gencb(server->http, on_request, server);
	return server;
}

void
http_server_free(struct http_server *server)
{
	if (!server)
		return;
	evhttp_free(server->http);
	connections_free(server->connections);
	free(server);
}

void
http_server_on_answer(struct http_server *server, void (*on_answer)(void *context, const char *path, int code))
{
	server->on_answer = on_answer;
}

int
http_server_connections(const struct http_server *server)
{
	return connections_count(server->connections);
}

uint64_t
http_server_dropped(const struct http_server *server)
{
	return connections_dropped(server->connections);
}

/* ---- requests ---- */

const char *
http_method(const struct http_request *request)
{
	switch (evhttp_request_get_command(request->request)) {
	case EVHTTP_REQ_GET:
	case EVHTTP_REQ_HEAD:
		return "GET";
	case EVHTTP_REQ_POST:
		return "POST";
	case EVHTTP_REQ_PUT:
		return "PUT";
	case EVHTTP_REQ_DELETE:
		return "DELETE";
	default:
		return "";
	}
}

bool
http_is_head(const struct http_request *request)
{
	return evhttp_request_get_command(request->request) == EVHTTP_REQ_HEAD;
}

bool
http_has_chunks(const struct http_request *request)
{
	return request->request->major >= 1 && request->request->minor >= 1;
}

const char *
http_path(const struct http_request *request)
{
	return request->path;
}

const char *
http_query(const struct http_request *request, const char *name)
{
	return evhttp_find_header(&request->query, name);
}

const char *
http_query_at(const struct http_request *request, int index, const char **value)
{
	const struct evkeyval *parameter = TAILQ_FIRST(&request->query);

	while (parameter && index-- > 0)
		parameter = TAILQ_NEXT(parameter, next);
	*value = parameter ? parameter->value : NULL;
	return parameter ? parameter->key : NULL;
}

const char *
http_request_header(const struct http_request *request, const char *name)
{
	return evhttp_find_header(evhttp_request_get_input_headers(request->request), name);
}

const char *
http_body(const struct http_request *request, size_t *len)
{
	struct evbuffer *body = evhttp_request_get_input_buffer(request->request);

	*len = evbuffer_get_length(body);
	return *len ? xcheck(evbuffer_pullup(body, -1)) : "";
}

size_t
http_body_size(const struct http_request *request)
{
	return evbuffer_get_length(evhttp_request_get_input_buffer(request->request));
}

char *
http_take_body(struct http_request *request, size_t *len)
{
	*len = http_body_size(request);
	char *body = xmalloc(*len + 1);

	evbuffer_remove(evhttp_request_get_input_buffer(request->request), body, *len);
	return body;
}

uint64_t
http_unread(const struct http_request *request)
{
	return request->body.unread;
}

bool
http_bearer_is(const struct http_request *request, const char *token)
{
	static const char scheme[] = "Bearer ";
	const char *given = http_request_header(request, "Authorization");
	unsigned char difference = 0;

	if (!given || strncmp(given, scheme, sizeof scheme - 1) != 0)
		return false;
	given += sizeof scheme - 1;
	size_t len = strlen(token);
	if (strlen(given) != len)
		return false;
	for (size_t i = 0; i < len; i++)
		difference |= (unsigned char)(given[i] ^ token[i]);
	return difference == 0;
}

void
http_header(struct http_request *request, const char *name, const char *value)
{
	if (evhttp_add_header(evhttp_request_get_output_headers(request->request), name, value) != 0)
		request->failed = true;
}

/*
 * Adds the standard response headers and calls on_answer(). Returns false if any header of the response could not be
 * added; the request has then been answered with 503 and freed.
 */
static bool
begin_answer(struct http_request *request, int code, const char *type)
{
	const struct http_server *server = request->server;

	evhttp_connection_set_closecb(evhttp_request_get_connection(request->request), NULL, NULL);
	http_header(request, "Content-Type", type);
	if (!evhttp_find_header(evhttp_request_get_output_headers(request->request), "Cache-Control"))
		http_header(request, "Cache-Control", "no-store");
	http_header(request, "X-Content-Type-Options", "nosniff");
	if (server->on_answer)
		server->on_answer(server->context, request->path, request->failed ? HTTP_SERVUNAVAIL : code);
	if (!request->failed)
		return true;
	evhttp_send_error(request->request, HTTP_SERVUNAVAIL, NULL);
	free_request(request);
	return false;
}

void
http_reply_as(struct http_request *request, int code, const char *type, const void *data, size_t len)
{
	bool head = http_is_head(request);
	struct evbuffer *body = xcheck(evbuffer_new());
	char length[24];

	if (!head && evbuffer_add(body, data, len) != 0)
		out_of_memory();
	snprintf(length, sizeof length, "%zu", len);
	http_header(request, "Content-Length", length);
	if (begin_answer(request, code, type)) {
		evhttp_send_reply(request->request, code, NULL, body);
		free_request(request);
	}
	evbuffer_free(body);
}

void
http_reply(struct http_request *request, int code, const char *text)
{
	if (code == 401)
		http_header(request, "WWW-Authenticate", "Bearer");
	http_reply_as(request, code, PLAIN, text, strlen(text));
}

/* ---- deferred responses and streams ---- */

static void
on_closed(struct evhttp_connection *connection, void *context)
{
	struct http_request *request = context;

	(void)connection;
	connections_answered(request->server->connections, request->fd); /* end the exemption of connections_hold() */
	/* Unless the server is being freed, evhttp has detached the request from its connection and left it to us. */
	if (!evhttp_request_get_connection(request->request))
		evhttp_request_free(request->request);
	request->callbacks->gone(request->context);
	free_request(request);
}

void
http_defer(struct http_request *request, const struct http_stream_callbacks *callbacks, void *context)
{
	struct bufferevent *buffer = buffer_of(request->request);
	const struct timeval write = { .tv_sec = HTTP_QUIET_S };
	bufferevent_event_cb on_event;
	void *connection;

	request->callbacks = callbacks;
	request->context = context;
	evhttp_connection_set_closecb(evhttp_request_get_connection(request->request), on_closed, request);
	/* Reading detects a disconnect. evhttp must not parse a pipelined request yet, and the client may be silent. */
	bufferevent_getcb(buffer, NULL, NULL, &on_event, &connection);
	bufferevent_setcb(buffer, NULL, NULL, on_event, connection);
	bufferevent_set_timeouts(buffer, NULL, &write);
	bufferevent_enable(buffer, EV_READ);
}

static void
on_body_event(struct bufferevent *buffer, short what, void *context)
{
	const struct http_request *request = context;

	request->body.on_event(buffer, what, evhttp_request_get_connection(request->request));
}

static void
on_body_input(struct bufferevent *buffer, void *context)
{
	struct http_request *request = context;
	struct evbuffer *input = bufferevent_get_input(buffer);
	size_t len = MIN(evbuffer_get_length(input), request->body.unread);
	char *next = request->body.next;

	if (next)
		evbuffer_copyout(input, next, len);
	evbuffer_drain(input, len);
	/* libevent reads only 4 kB at a time. If this read fails, so does libevent's next one. */
	if (next && len < request->body.unread && !request->server->conf.new_buffer) {
		const ssize_t more = recv(request->fd, next + len, request->body.unread - len, MSG_DONTWAIT);

		len += (size_t)MAX(more, 0);
	}
	request->body.next = next ? next + len : NULL;
	request->body.unread -= len;
	if (request->body.unread > 0)
		return;
	bufferevent_setcb(buffer, NULL, NULL, request->body.on_event, evhttp_request_get_connection(request->request));
	http_defer(request, request->callbacks, request->context);
	request->body.on_received(request->context);
}

void
http_receive(struct http_request *request, char *data, void (*on_received)(void *context))
{
	static const char proceed[] = "HTTP/1.1 100 Continue\r\n\r\n";
	struct bufferevent *buffer = buffer_of(request->request);
	const struct timeval quiet = { .tv_sec = HTTP_QUIET_S };
	const bool client_waits = request->body.unread > 0 && http_request_header(request, "Expect");

	assert(request->server->conf.bodies_on_demand && request->callbacks);
	request->body.next = data;
	request->body.on_received = on_received;
	bufferevent_getcb(buffer, NULL, NULL, &request->body.on_event, NULL);
	bufferevent_setcb(buffer, on_body_input, NULL, on_body_event, request);
	bufferevent_set_timeouts(buffer, &quiet, &quiet);
	if (client_waits && data) {
		bufferevent_write(buffer, proceed, sizeof proceed - 1);
		bufferevent_enable(buffer, EV_WRITE);
	} else if (client_waits) {
		request->body.unread = 0;
	}
	on_body_input(buffer, request);
}

bool
http_hold(struct http_request *request, const char *owner)
{
	return connections_hold(request->server->connections, request->fd, owner);
}

bool
http_stream(struct http_request *request, int code, const char *type, const struct http_stream_callbacks *callbacks,
    void *context)
{
	if (http_is_head(request)) {
		if (begin_answer(request, code, type)) {
			evhttp_send_reply(request->request, code, NULL, NULL);
			free_request(request);
		}
		return false;
	}
	if (!http_hold(request, "")) {
		http_reply(request, HTTP_SERVUNAVAIL, "too many streams are open\n");
		return false;
	}
	if (!begin_answer(request, code, type))
		return false;
	http_defer(request, callbacks, context);
	evhttp_send_reply_start(request->request, code, NULL);
	return true;
}

static void
on_sent(struct evhttp_connection *connection, void *context)
{
	struct http_request *request = context;

	(void)connection;
	if (request->aborting)
		close_soon(buffer_of(request->request));
	else
		request->callbacks->ready(request->context);
}

void
http_stream_send(struct http_request *request, const void *data, size_t len)
{
	struct evbuffer *piece = xcheck(evbuffer_new());

	if (evbuffer_add(piece, data, len) != 0)
		out_of_memory();
	evhttp_send_reply_chunk_with_cb(request->request, piece, on_sent, request);
	evbuffer_free(piece);
}

size_t
http_stream_backlog(const struct http_request *request)
{
	return evbuffer_get_length(bufferevent_get_output(buffer_of(request->request)));
}

void
http_stream_abort(struct http_request *request)
{
	request->aborting = true;
	if (http_stream_backlog(request) == 0)
		close_soon(buffer_of(request->request));
}

void
http_stream_break(struct http_request *request)
{
	const struct sockaddr unspecified = { .sa_family = AF_UNSPEC };

	/*
	 * Reset the connection, because without chunks, as in HTTP/1.0, an orderly close marks a complete response.
	 * The sandbox allows connect(2) only with an address that is too short to name a peer.
	 */
	if (connect(request->fd, &unspecified, sizeof unspecified.sa_family) != 0)
		shutdown(request->fd, SHUT_RDWR);
}

void
http_stream_end(struct http_request *request)
{
	evhttp_connection_set_closecb(evhttp_request_get_connection(request->request), NULL, NULL);
	evhttp_send_reply_end(request->request);
	free_request(request);
}
