/* SPDX-License-Identifier: Apache-2.0 */
/*
 * http.c: a minimal non-blocking HTTP/1.1 client.
 *
 * A request owns its connection while http_open_now() holds; finish_request() closes it or returns it to the pool. The
 * server may have closed a pooled connection, so a request that gets no response on one is repeated on a new one.
 */
#include "config.h"

#include "lib/store_client/http.h"

#include <assert.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>
#include <unistd.h>

#include "core/util/alloc.h"
#include "lib/handle/pool.h"
#include "lib/handle/silence.h"

/* The most that one call of http_work() reads, so that other calls of the handle are not delayed. */
#define READ_SIZE 65536
/* Limits the data that waits in the socket. On a slow link, megabytes of it would look like a stalled server. */
#define UNSENT_MAX (256 * 1024)

/* Copies a member that becomes part of a request header. Returns false if it is unsuitable. */
static bool
copy_word(char *to, size_t size, const json_t *record, const char *member)
{
	return (size_t)snprintf(to, size, "%s", get_string_or(record, member, "")) < size && !strpbrk(to, " \r\n");
}

bool
http_read_endpoint(const json_t *record, const char *address_member, struct http_endpoint *endpoint)
{
	if (!copy_word(endpoint->address, sizeof endpoint->address, record, address_member) ||
	    !copy_word(endpoint->token, sizeof endpoint->token, record, "token") ||
	    !copy_word(endpoint->pin, sizeof endpoint->pin, record, "pin") || !tls_pin_ok(endpoint->pin))
		endpoint->address[0] = '\0';
	return endpoint->address[0];
}

bool
http_open_now(const struct http *http)
{
	return http->state == HTTP_SENDING || http->state == HTTP_HEADERS || http->state == HTTP_BODY ||
	    http->state == HTTP_REASON;
}

static void
close_connection(struct http *http)
{
	tls_free(http->tls);
	if (http->fd >= 0)
		close(http->fd);
}

static void
finish_request(struct http *http, enum http_state state)
{
	if (http->keep_alive && (state == HTTP_END || (state == HTTP_REFUSED && !http->left)))
		pool_put(http->handle, http->endpoint.pin, http->fd, http->tls);
	else
		close_connection(http);
	http->state = state;
	http->tls = NULL;
	http->fd = -1;
	free(http->request);
	http->request = NULL;
}

static void
break_request(struct http *http, const char *reason)
{
	snprintf(http->reason, sizeof http->reason, "%s", reason);
	finish_request(http, http->state == HTTP_REASON ? HTTP_REFUSED : HTTP_BROKEN);
}

void
http_fail(struct http *http, int error)
{
	http->socket_error = error;
	break_request(http, error ? strerror(error) : "the connection was closed");
}

void
http_note_source(const struct http *http, const char *source)
{
	const int error = http->socket_error;

	if (http->state == HTTP_END || http->state == HTTP_REFUSED || error == ECONNREFUSED)
		silence_end(http->handle, source);
	else if (error == ETIMEDOUT || error == ENETDOWN || error == ENETUNREACH || error == EHOSTUNREACH)
		silence_note(http->handle, source, http->status != 0);
}

void
http_close(struct http *http)
{
	if (http_open_now(http))
		finish_request(http, HTTP_CLOSED);
}

static bool
split_address(const char *address, char *host, size_t host_size, const char **port)
{
	const char *colon = strrchr(address, ':');
	size_t len = colon ? (size_t)(colon - address) : 0;

	if (!colon || !colon[1])
		return false;
	if (len >= 2 && address[0] == '[' && colon[-1] == ']') {
		address++;
		len -= 2;
	}

	if (!len || len >= host_size)
		return false;
	memcpy(host, address, len);
	host[len] = '\0';
	*port = colon + 1;
	return true;
}

static int
connect_to(const char *address)
{
	/* Servers publish numeric addresses, so no name lookup can block the event loop. */
	struct addrinfo hints = {
		.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST | AI_NUMERICSERV
	};
	struct addrinfo *found = NULL;
	char host[256];
	const char *port;
	int fd = -1;

	if (!split_address(address, host, sizeof host, &port) || getaddrinfo(host, port, &hints, &found)) {
		errno = EINVAL;
		return -1;
	}

	fd = socket(found->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (fd >= 0) {
		setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int));
		setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &(int){ UNSENT_MAX }, sizeof(int));
		setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &(int){ 1 }, sizeof(int));
		setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &(int){ KEEPALIVE_S }, sizeof(int));
		setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &(int){ KEEPALIVE_S }, sizeof(int));
	}

	if (fd >= 0 && connect(fd, found->ai_addr, found->ai_addrlen) && errno != EINPROGRESS) {
		close(fd);
		fd = -1;
	}
	freeaddrinfo(found);
	return fd;
}

static void
open_connection(struct http *http)
{
	http->state = HTTP_SENDING;
	http->tls = NULL;
	http->may_repeat = false;
	http->transferred = http->request_sent = http->body_sent = 0;
	http->fd = connect_to(http->endpoint.address);
	if (http->fd < 0)
		http_fail(http, errno);
}

void
http_start(struct http *http, struct zkq *handle, const struct http_endpoint *endpoint,
    const struct http_message *message)
{
	char length[48] = "";

	*http = (struct http){ .handle = handle,
		.endpoint = *endpoint,
		.state = HTTP_SENDING,
		.body = message->body,
		.body_size = message->body_size,
		.is_head = strcmp(message->method, "HEAD") == 0 };
	if (strcmp(message->method, "PUT") == 0)
		snprintf(length, sizeof length, "Content-Length: %zu\r\n", message->body_size);
	http->request = xasprintf("%s %s HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\n%s\r\n", message->method,
	    message->path, endpoint->address, endpoint->token, length);

	if (handle) {
		http->fd = pool_take(handle, endpoint->pin, &http->tls);
		http->may_repeat = http->fd >= 0;
	}
	if (!http->may_repeat)
		open_connection(http);
}

short
http_events(const struct http *http)
{
	if (!http_open_now(http))
		return 0;

	/* The TLS state of a pooled connection still describes the previous request. */
	const bool is_fresh_from_pool = http->may_repeat && !http->transferred;
	if (!http->tls || is_fresh_from_pool)
		return POLLOUT;
	return tls_events(http->tls);
}

/* error is 0 at the end of the input. */
static void
handle_socket_error(struct http *http, int error)
{
	/* ENOTCONN: still connecting. */
	if (error == EAGAIN || error == EINTR || (error == ENOTCONN && http->state == HTTP_SENDING))
		return;
	http->wrong_key = error == EKEYREJECTED;
	if (http->state == HTTP_SENDING && http->transferred) {
		http->state = HTTP_HEADERS; /* a server may refuse a request without reading its body */
	} else if (http->may_repeat) {
		close_connection(http);
		open_connection(http);
	} else if (http->wrong_key || (error == EPROTO && !http->transferred)) {
		break_request(http, "the server on this port does not have the announced TLS key");
	} else {
		http_fail(http, error);
	}
}

static bool
has_sent_all(const struct http *http)
{
	return http->request && !http->request[http->request_sent] && http->body_sent == http->body_size;
}

static void
send_some(struct http *http)
{
	const char *why;

	assert(http->state == HTTP_SENDING && http->request);
	const char *head = http->request + http->request_sent;
	if (!http->tls) {
		http->tls = tls_connect(http->fd, http->endpoint.pin, &why);
		if (!http->tls) {
			break_request(http, why);
			return;
		}
	}

	ssize_t sent;
	if (*head)
		sent = tls_send(http->tls, head, strlen(head));
	else
		sent = tls_send(http->tls, http->body + http->body_sent, http->body_size - http->body_sent);
	if (sent < 0) {
		handle_socket_error(http, errno);
		return;
	}

	http->transferred += (size_t)sent;
	if (*head)
		http->request_sent += (size_t)sent;
	else
		http->body_sent += (size_t)sent;
	if (has_sent_all(http))
		http->state = HTTP_HEADERS;
}

static const char *
find_header(const char *head, const char *name)
{
	size_t len = strlen(name);

	for (const char *line = strstr(head, "\r\n"); line; line = strstr(line, "\r\n")) {
		line += 2;
		if (!strncasecmp(line, name, len) && line[len] == ':')
			return line + len + 1 + strspn(line + len + 1, " \t");
	}
	return NULL;
}

static void
read_zkq_headers(struct http *http)
{
	const char *from = find_header(http->head, "Zkq-From");
	const char *from_stderr = find_header(http->head, "Zkq-From-Stderr");
	const char *prefix = find_header(http->head, "Zkq-Prefix");
	const char *reason = find_header(http->head, "Zkq-Reason"); /* a response to HEAD has no body */

	http->from_known = from != NULL;
	http->from[0] = from ? strtoull(from, NULL, 10) : 0;
	http->from[1] = from_stderr ? strtoull(from_stderr, NULL, 10) : 0;
	http->incomplete = find_header(http->head, "Zkq-Incomplete") != NULL;
	http->frames = find_header(http->head, "Zkq-Frames") != NULL;
	http->prefix = prefix ? (unsigned)strtoul(prefix, NULL, 10) : 0;
	if (reason)
		snprintf(http->reason, sizeof http->reason, "%.*s", (int)strcspn(reason, "\r\n"), reason);
}

/* Evaluates the status line and the headers. */
static void
read_head(struct http *http)
{
	if (strncmp(http->head, "HTTP/1.", 7) || sscanf(http->head, "HTTP/1.%*1d %3d", &http->status) != 1) {
		finish_request(http, HTTP_BROKEN);
		return;
	}
	read_zkq_headers(http);

	const char *encoding = find_header(http->head, "Transfer-Encoding");
	const char *length = find_header(http->head, "Content-Length");
	const bool is_success = http->status / 100 == 2;
	/* The servers send the header Connection only before they close it. */
	const bool will_close = find_header(http->head, "Connection") != NULL;

	http->chunked = encoding && !strncasecmp(encoding, "chunked", 7);
	http->left = 0;
	if (length && !http->chunked && !http->is_head)
		http->left = strtoull(length, NULL, 10);
	http->keep_alive = http->handle && has_sent_all(http) && !will_close && (is_success || length);

	http->state = is_success ? HTTP_BODY : HTTP_REASON;
	http->head_len = 0;
	if (http->state == HTTP_REASON && !http->left)
		finish_request(http, HTTP_REFUSED);
	else if (http->is_head || (length && !http->chunked && !http->left))
		finish_request(http, HTTP_END);
	else if (!length && !http->chunked) /* anyone on the network could truncate such a body */
		break_request(http, "the response has no length");
}

/* Adds a byte to the line in http->head. Returns true, and strips the line ending, if the line is complete. */
static bool
take_line(struct http *http, char byte)
{
	if (http->head_len == sizeof http->head - 1) {
		finish_request(http, HTTP_BROKEN);
		return false;
	}
	http->head[http->head_len++] = byte;
	if (byte != '\n')
		return false;
	while (http->head_len && strchr("\r\n", http->head[http->head_len - 1]))
		http->head_len--;
	http->head[http->head_len] = '\0';
	http->head_len = 0;
	return true;
}

static void
chunk_line(struct http *http)
{
	char *end;

	assert(http->chunked && http->chunk_part != CHUNK_DATA);
	if (http->chunk_part == CHUNK_SIZE) {
		http->left = strtoull(http->head, &end, 16);
		if (end == http->head)
			finish_request(http, HTTP_BROKEN);
		else
			http->chunk_part = http->left ? CHUNK_DATA : CHUNK_TRAILER;
	} else if (http->chunk_part == CHUNK_END) {
		http->chunk_part = CHUNK_SIZE;
	} else if (!http->head[0]) {
		finish_request(http, HTTP_END);
	}
}

static void
take_body(struct http *http, const char *data, size_t size, http_data_fn *give, void *context)
{
	while (size && http->state == HTTP_BODY) {
		if (http->chunked && http->chunk_part != CHUNK_DATA) {
			if (take_line(http, *data))
				chunk_line(http);
			data++;
			size--;
			continue;
		}
		size_t now = size < http->left ? size : (size_t)http->left;
		give(context, data, now);
		data += now;
		size -= now;
		http->left -= now;
		if (!http->left && !http->chunked)
			finish_request(http, HTTP_END);
		else if (!http->left)
			http->chunk_part = CHUNK_END;
	}
}

/* Collects the status line and the headers. Returns how many bytes belong to them. */
static size_t
take_head(struct http *http, const char *data, size_t size)
{
	for (size_t i = 0; i < size; i++) {
		if (http->head_len == sizeof http->head - 1) {
			finish_request(http, HTTP_BROKEN);
			return size;
		}
		http->head[http->head_len++] = data[i];
		http->head[http->head_len] = '\0';
		if (http->head_len >= 4 && !strcmp(http->head + http->head_len - 4, "\r\n\r\n")) {
			read_head(http);
			return i + 1;
		}
	}
	return size;
}

static void
take_reason(struct http *http, const char *data, size_t size)
{
	for (size_t i = 0; i < size && http->state == HTTP_REASON; i++) {
		const bool is_text = (unsigned char)data[i] >= ' ';

		if (is_text)
			http->reason[http->head_len++] = data[i];
		if (--http->left == 0 || !is_text || http->head_len == sizeof http->reason - 1)
			finish_request(http, HTTP_REFUSED);
	}
}

void
http_parse(struct http *http, const char *data, size_t size, http_data_fn *give, void *context)
{
	http->may_repeat = false;
	http->transferred += size;

	size_t used = 0;
	if (http->state == HTTP_HEADERS)
		used = take_head(http, data, size);
	if (http->state == HTTP_BODY)
		take_body(http, data + used, size - used, give, context);
	else
		take_reason(http, data + used, size - used);
}

void
http_work(struct http *http, http_data_fn *give, void *context)
{
	char data[READ_SIZE];

	assert(give || http->state != HTTP_BODY);
	if (http->state == HTTP_SENDING)
		send_some(http);
	if (http->state == HTTP_SENDING || !http_open_now(http))
		return;
	const ssize_t got = tls_receive(http->tls, data, give ? sizeof data : 1);
	if (got > 0)
		http_parse(http, data, (size_t)got, give, context);
	else
		handle_socket_error(http, got < 0 ? errno : 0);
}
