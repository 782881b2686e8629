/* SPDX-License-Identifier: Apache-2.0 */
/*
 * https.c: drives libcurl from the coroutine of a call. Each connection has a multi handle of its own, so a call that
 * is paused stops reading, and the server's flow control applies.
 */
#include "config.h"

#include "lib/remote/https.h"

#include <arpa/inet.h>
#include <assert.h>
#include <curl/curl.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

#include "base/tls.h"
#include "base/words.h"
#include "core/util/alloc.h"
#include "lib/handle/silence.h"

#define SOCKETS_MAX 8          /* libcurl waits for two attempts to connect, or for its resolver */
#define READ_SIZE (256 * 1024) /* large reads make downloads cheaper */
/* An older connection is not reused: the server might close it just then, which would hide the outcome of a change. */
#define IDLE_MAX_MS 4000

/* clang-format off */
#define EACH_FUNCTION(X) \
	X(easy_cleanup) X(easy_getinfo) X(easy_init) X(easy_setopt) X(easy_strerror) X(global_init) \
	X(multi_add_handle) X(multi_cleanup) X(multi_info_read) X(multi_init) X(multi_remove_handle) X(multi_setopt) \
	X(multi_socket_action) X(slist_append) X(slist_free_all)
/* clang-format on */

#define DECLARE(name) __typeof__(curl_##name) *name;
#define RESOLVE(name) &&(curl.name = dlsym(library, "curl_" #name))
static struct {
	EACH_FUNCTION(DECLARE)
	bool loaded;
} curl;

struct https_client {
	char *url, *ca_file;
	struct curl_slist *headers;
	struct connection *idle; /* the most recently used first */
};

struct connection {
	struct https_request request; /* first, so that a request can be converted to its connection */
	struct https_client *client;
	struct connection *next;
	CURLM *multi;
	CURL *easy;
	struct pollfd sockets[SOCKETS_MAX]; /* fd is -1 in unused elements */
	int64_t timer_ms;                   /* when libcurl wants to be called, or NEVER */
	int64_t idle_ms;                    /* when the last request has ended */
	const char *unsent;
	size_t unsent_len, room;
};

_Static_assert(HTTPS_MESSAGE_SIZE >= CURL_ERROR_SIZE, "libcurl writes its messages to why");

/* ---- the client ---- */

/* authority is "HOST[:PORT]", followed by a path or by nothing. */
static bool
is_loopback(const char *authority)
{
	char host[64];
	struct in_addr address;

	snprintf(host, sizeof host, "%.*s", (int)strcspn(authority, ":/"), authority);
	return has_prefix(authority, "[::1]") || strcmp(host, "localhost") == 0 ||
	    (inet_pton(AF_INET, host, &address) == 1 && ntohl(address.s_addr) >> 24 == IN_LOOPBACKNET);
}

const char *
https_check_url(const char *url)
{
	const bool has_scheme = has_prefix(url, "https://") || has_prefix(url, "http://");
	const char *authority = has_scheme ? strchr(url, '/') + 2 : "";

	if (*authority == '\0' || *authority == '/' || *authority == ':')
		return "expected https://HOST[:PORT][/PATH]";
	for (const char *at = authority; *at; at++)
		if (*at <= ' ' || *at > '~' || strchr("@?#\\", *at))
			return "it must not have a user, a query, or characters other than printable ASCII";
	if (has_prefix(url, "http://") && !is_loopback(authority))
		return "access keys would cross the network unencrypted; use https://, or a tunnel to localhost";
	return NULL;
}

static void
load_library(void)
{
	void *library = dlopen("libcurl.so.4", RTLD_LAZY);

	curl.loaded = library EACH_FUNCTION(RESOLVE) && curl.global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK;
}

struct https_client *
https_client_new(const char *url, const char *ca_file, const char *const *headers)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	assert(!https_check_url(url));
	pthread_once(&once, load_library);
	if (!curl.loaded)
		return NULL;
	struct https_client *client = xcalloc(1, sizeof *client);

	client->url = xstrdup(url);
	client->ca_file = xstrdup(ca_file ? ca_file : tls_find_ca_file());
	for (; *headers; headers++)
		client->headers = xcheck(curl.slist_append(client->headers, *headers));
	return client;
}

void
https_client_free(struct https_client *client)
{
	struct connection *connection, *next;

	if (!client)
		return;
	LL_FOREACH_SAFE(client->idle, connection, next)
	{
		curl.multi_cleanup(connection->multi);
		curl.easy_cleanup(connection->easy);
		free(connection);
	}
	curl.slist_free_all(client->headers);
	free(client->ca_file);
	free(client->url);
	free(client);
}

/* ---- the callbacks of libcurl ---- */

static int
on_socket(CURL *easy, curl_socket_t fd, int wanted, void *context, void *socket_context)
{
	struct connection *connection = context;
	struct pollfd *unused = NULL;

	for (struct pollfd *socket = connection->sockets; socket < connection->sockets + SOCKETS_MAX; socket++) {
		if (socket->fd == fd || socket->fd < 0) {
			*socket = (struct pollfd){ .fd = -1 };
			unused = socket;
		}
	}

	if (unused && wanted != CURL_POLL_REMOVE) {
		unused->fd = fd;
		unused->events = (wanted & CURL_POLL_IN ? POLLIN : 0) | (wanted & CURL_POLL_OUT ? POLLOUT : 0);
	}
	return 0;
}

static int
on_timer(CURLM *multi, long ms, void *connection)
{
	((struct connection *)connection)->timer_ms = ms < 0 ? NEVER : link_now_ms() + ms;
	return 0;
}

static int
on_new_socket(void *context, curl_socket_t fd, curlsocktype purpose)
{
	return fcntl(fd, F_SETFD, FD_CLOEXEC) == 0 ? CURL_SOCKOPT_OK : CURL_SOCKOPT_ERROR;
}

/* There is no callback to rewind the body, which keeps libcurl from repeating a request on a new connection. */
static size_t
on_send(char *buffer, size_t size, size_t count, void *context)
{
	struct connection *connection = context;
	const size_t len = MIN(size * count, connection->unsent_len);

	memcpy(buffer, connection->unsent, len);
	connection->unsent += len;
	connection->unsent_len -= len;
	connection->request.sent = connection->unsent_len == 0;
	connection->request.active_ms = link_now_ms();
	return len;
}

static size_t
on_receive(char *data, size_t size, size_t count, void *context)
{
	struct connection *connection = context;
	struct https_request *request = &connection->request;
	const size_t len = size * count;

	if (request->len + len > connection->room) {
		connection->room = 2 * (request->len + len);
		request->data = xrealloc(request->data, connection->room);
	}
	memcpy(request->data + request->len, data, len);
	request->len += len;
	request->active_ms = link_now_ms();
	return len;
}

/* ---- requests ---- */

static struct connection *
create_connection(struct https_client *client)
{
	struct connection *connection = xcalloc(1, sizeof *connection);
	CURLM *multi = xcheck(curl.multi_init());
	CURL *easy = xcheck(curl.easy_init());

	connection->client = client;
	connection->multi = multi;
	connection->easy = easy;
	for (int i = 0; i < SOCKETS_MAX; i++)
		connection->sockets[i].fd = -1;
	curl.multi_setopt(multi, CURLMOPT_SOCKETFUNCTION, on_socket);
	curl.multi_setopt(multi, CURLMOPT_SOCKETDATA, connection);
	curl.multi_setopt(multi, CURLMOPT_TIMERFUNCTION, on_timer);
	curl.multi_setopt(multi, CURLMOPT_TIMERDATA, connection);
	curl.multi_setopt(multi, CURLMOPT_MAXCONNECTS, 1L);
	curl.easy_setopt(easy, CURLOPT_SOCKOPTFUNCTION, on_new_socket);
	curl.easy_setopt(easy, CURLOPT_READFUNCTION, on_send);
	curl.easy_setopt(easy, CURLOPT_READDATA, connection);
	curl.easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_receive);
	curl.easy_setopt(easy, CURLOPT_WRITEDATA, connection);
	curl.easy_setopt(easy, CURLOPT_ERRORBUFFER, connection->request.why);
	curl.easy_setopt(easy, CURLOPT_POST, 1L);
	curl.easy_setopt(easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
	curl.easy_setopt(easy, CURLOPT_HTTPHEADER, client->headers);
	curl.easy_setopt(easy, CURLOPT_USERAGENT, "zkq/" PACKAGE_VERSION);
	curl.easy_setopt(easy, CURLOPT_BUFFERSIZE, (long)READ_SIZE);
	curl.easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
	curl.easy_setopt(easy, CURLOPT_TCP_KEEPALIVE, 1L);
	curl.easy_setopt(easy, CURLOPT_TCP_KEEPIDLE, (long)KEEPALIVE_S);
	curl.easy_setopt(easy, CURLOPT_TCP_KEEPINTVL, (long)KEEPALIVE_S);
	if (client->ca_file)
		curl.easy_setopt(easy, CURLOPT_CAINFO, client->ca_file);

	/* A proxy would receive the access keys in clear text. */
	if (has_prefix(client->url, "http://"))
		curl.easy_setopt(easy, CURLOPT_PROXY, "");
	return connection;
}

struct https_request *
https_begin(struct https_client *client, const char *path, const char *body, size_t len)
{
	struct connection *connection = client->idle ? client->idle : create_connection(client);
	char *url = xasprintf("%s%s", client->url, path);

	assert(len > 0);
	client->idle = connection->next;
	connection->request = (struct https_request){ .type = "", .active_ms = link_now_ms() };
	connection->unsent = body;
	connection->unsent_len = len;
	connection->room = 0;
	curl.easy_setopt(connection->easy, CURLOPT_URL, url);
	curl.easy_setopt(connection->easy, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)len);
	curl.easy_setopt(connection->easy, CURLOPT_FRESH_CONNECT,
	    (long)(link_now_ms() - connection->idle_ms > IDLE_MAX_MS));
	free(url);
	if (curl.multi_add_handle(connection->multi, connection->easy) != CURLM_OK)
		out_of_memory();
	return &connection->request;
}

static void
update_state(struct connection *connection)
{
	struct https_request *request = &connection->request;
	const CURLMsg *message = curl.multi_info_read(connection->multi, &(int){ 0 });
	char *type = NULL;

	curl.easy_getinfo(connection->easy, CURLINFO_RESPONSE_CODE, &request->status);
	curl.easy_getinfo(connection->easy, CURLINFO_CONTENT_TYPE, &type);
	request->type = type ? type : "";
	if (!message)
		return;
	const CURLcode result = message->data.result;

	if (result == CURLE_PEER_FAILED_VERIFICATION || result == CURLE_SSL_CACERT ||
	    result == CURLE_SSL_CACERT_BADFILE)
		request->state = HTTPS_UNTRUSTED;
	else
		request->state = result == CURLE_OK ? HTTPS_COMPLETE : HTTPS_BROKEN;
	if (result == CURLE_SEND_FAIL_REWIND || result == CURLE_PARTIAL_FILE || result == CURLE_OK)
		strcpy(request->why, "the connection was closed");
	else if (!request->why[0])
		snprintf(request->why, sizeof request->why, "%s", curl.easy_strerror(result));
}

int
https_advance(struct zkq_call *call, struct https_request *request, int64_t until_ms)
{
	struct connection *connection = (struct connection *)request;
	struct pollfd sockets[SOCKETS_MAX]; /* a copy, because the callbacks change the original */
	int running;

	assert(request->state == HTTPS_RUNNING);
	memcpy(sockets, connection->sockets, sizeof sockets);
	const int error = call_poll(call, sockets, SOCKETS_MAX, MIN(until_ms, connection->timer_ms));

	if (error != ZKQ_OK)
		return error;
	for (int i = 0; i < SOCKETS_MAX; i++)
		if (sockets[i].revents)
			curl.multi_socket_action(connection->multi, sockets[i].fd, 0, &running);
	if (link_now_ms() >= connection->timer_ms) {
		connection->timer_ms = NEVER;
		curl.multi_socket_action(connection->multi, CURL_SOCKET_TIMEOUT, 0, &running);
	}
	update_state(connection);
	return ZKQ_OK;
}

void
https_consume(struct https_request *request, size_t len)
{
	assert(len <= request->len);
	if (len == 0)
		return;
	request->len -= len;
	memmove(request->data, request->data + len, request->len);
}

void
https_end(struct https_request *request)
{
	struct connection *connection = (struct connection *)request;

	curl.multi_remove_handle(connection->multi, connection->easy);
	free(request->data);
	connection->idle_ms = link_now_ms();
	LL_PREPEND(connection->client->idle, connection);
}
