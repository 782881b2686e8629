/* SPDX-License-Identifier: Apache-2.0 */
/*
 * http.c: a minimal non-blocking HTTP/1.1 client.
 */
#include "config.h"

#include "lib/methods/store/http.h"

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
#include "lib/methods/store/tls.h"

/* The most that one call of http_work() reads, so that other calls of the handle are not delayed. */
#define READ_SIZE 65536
/* Limits the data that waits in the socket. On a slow link, megabytes of it would look like a stalled server. */
#define UNSENT_MAX (256 * 1024)

bool
http_open_now(const struct http *http)
{
	return http->state == HTTP_SENDING || http->state == HTTP_HEADERS || http->state == HTTP_BODY ||
	    http->state == HTTP_REASON;
}

static void
finish_request(struct http *http, enum http_state state)
{
	http->state = state;
	tls_client_free(http->tls);
	http->tls = NULL;
	if (http->fd >= 0)
		close(http->fd);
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
	struct addrinfo hints = { .ai_family = AF_UNSPEC,
		.ai_socktype = SOCK_STREAM,
		.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV },
			*found = NULL;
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
	}
	if (fd >= 0 && connect(fd, found->ai_addr, found->ai_addrlen) && errno != EINPROGRESS) {
		close(fd);
		fd = -1;
	}
	freeaddrinfo(found);
	return fd;
}

void
http_start(struct http *http, const char *address, const struct http_message *message)
{
	const char *bearer = message->bearer, *why;
	char length[48] = "";

	*http = (struct http){ .fd = connect_to(address),
		.state = HTTP_SENDING,
		.body = message->body,
		.body_left = message->body_size,
		.is_head = strcmp(message->method, "HEAD") == 0 };
	if (http->fd < 0) {
		break_request(http, strerror(errno));
		return;
	}
	if (strcmp(message->method, "PUT") == 0)
		snprintf(length, sizeof length, "Content-Length: %zu\r\n", message->body_size);
	http->request =
	    xasprintf("%s %s HTTP/1.1\r\nHost: %s\r\n%s%s%s%sConnection: close\r\n\r\n", message->method, message->path,
		address, bearer ? "Authorization: Bearer " : "", bearer ? bearer : "", bearer ? "\r\n" : "", length);
	if (message->certificate && !(http->tls = tls_client_new(http->fd, message->certificate, &why)))
		break_request(http, why);
}

void
http_open(struct http *http, const char *address, const char *path, const char *bearer)
{
	http_start(http, address, &(struct http_message){ .method = "GET", .path = path, .bearer = bearer });
}

short
http_events(const struct http *http)
{
	if (!http_open_now(http))
		return 0;
	if (http->tls)
		return tls_client_events(http->tls);
	return http->state == HTTP_SENDING ? POLLOUT : POLLIN;
}

static void
handle_socket_error(struct http *http)
{
	/* ENOTCONN: still connecting. */
	if (errno == EAGAIN || errno == EINTR || (errno == ENOTCONN && http->state == HTTP_SENDING))
		return;
	if (http->state == HTTP_SENDING && http->transferred)
		http->state = HTTP_HEADERS; /* a server may refuse a request without reading its body */
	else
		break_request(http,
		    errno == EKEYREJECTED ? "its TLS certificate is not the announced one" : strerror(errno));
}

static void
send_some(struct http *http)
{
	assert(http->state == HTTP_SENDING && http->request);
	const bool in_head = http->request[http->request_sent] != '\0';
	const char *rest = in_head ? http->request + http->request_sent : http->body;
	const size_t size = in_head ? strlen(rest) : http->body_left;
	const ssize_t sent =
	    http->tls ? tls_client_send(http->tls, rest, size) : send(http->fd, rest, size, MSG_NOSIGNAL);

	if (sent < 0) {
		handle_socket_error(http);
		return;
	}
	http->transferred += (size_t)sent;
	if (in_head) {
		http->request_sent += (size_t)sent;
	} else {
		http->body += sent;
		http->body_left -= (size_t)sent;
	}
	if (!http->request[http->request_sent] && !http->body_left)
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

/* Evaluates the status line and the headers. */
static void
read_head(struct http *http)
{
	const char *encoding, *length, *from, *other, *prefix;

	if (strncmp(http->head, "HTTP/1.", 7) || sscanf(http->head, "HTTP/1.%*1d %3d", &http->status) != 1) {
		finish_request(http, HTTP_BROKEN);
		return;
	}
	encoding = find_header(http->head, "Transfer-Encoding");
	length = find_header(http->head, "Content-Length");
	from = find_header(http->head, "Zkq-From");
	http->from_known = from != NULL;
	http->from[0] = from ? strtoull(from, NULL, 10) : 0;
	other = find_header(http->head, "Zkq-From-Stderr");
	http->from[1] = other ? strtoull(other, NULL, 10) : 0;
	http->incomplete = find_header(http->head, "Zkq-Incomplete") != NULL;
	http->frames = find_header(http->head, "Zkq-Frames") != NULL;
	prefix = find_header(http->head, "Zkq-Prefix");
	http->prefix = prefix ? (unsigned)strtoul(prefix, NULL, 10) : 0;
	http->framing = HTTP_UNTIL_CLOSE;
	if (encoding && !strncasecmp(encoding, "chunked", 7)) {
		http->framing = HTTP_CHUNKED;
	} else if (length) {
		http->framing = HTTP_LENGTH;
		http->left = strtoull(length, NULL, 10);
	}
	http->state = http->status / 100 == 2 ? HTTP_BODY : HTTP_REASON;
	http->head_len = 0;
	if (http->state == HTTP_REASON && (http->is_head || !http->left))
		finish_request(http, HTTP_REFUSED);
	else if (http->is_head || http->status == 204 || (http->framing == HTTP_LENGTH && !http->left))
		finish_request(http, HTTP_END);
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

	assert(http->framing == HTTP_CHUNKED && http->chunk_part != CHUNK_DATA);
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
		if (http->framing == HTTP_CHUNKED && http->chunk_part != CHUNK_DATA) {
			if (take_line(http, *data))
				chunk_line(http);
			data++;
			size--;
			continue;
		}
		size_t now = http->framing == HTTP_UNTIL_CLOSE || size < http->left ? size : (size_t)http->left;
		give(context, data, now);
		data += now;
		size -= now;
		if (http->framing == HTTP_UNTIL_CLOSE)
			continue;
		http->left -= now;
		if (!http->left && http->framing == HTTP_LENGTH)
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
		if (!is_text || --http->left == 0 || http->head_len == sizeof http->reason - 1)
			finish_request(http, HTTP_REFUSED);
	}
}

void
http_work(struct http *http, http_data_fn *give, void *context)
{
	char data[READ_SIZE];
	const size_t most = give ? sizeof data : 1;

	assert(give || http->state != HTTP_BODY);
	if (http->state == HTTP_SENDING)
		send_some(http);
	if (http->state == HTTP_SENDING || !http_open_now(http))
		return;
	const ssize_t got = http->tls ? tls_client_receive(http->tls, data, most) : recv(http->fd, data, most, 0);
	if (got < 0) {
		handle_socket_error(http);
		return;
	}
	if (got == 0) {
		if (http->state == HTTP_BODY && http->framing == HTTP_UNTIL_CLOSE)
			finish_request(http, HTTP_END);
		else
			break_request(http, "the connection was closed");
		return;
	}
	http->transferred += (size_t)got;
	size_t used = http->state == HTTP_HEADERS ? take_head(http, data, (size_t)got) : 0;
	if (http->state == HTTP_BODY)
		take_body(http, data + used, (size_t)got - used, give, context);
	else
		take_reason(http, data + used, (size_t)got - used);
}
