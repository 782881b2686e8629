/* SPDX-License-Identifier: Apache-2.0 */
/*
 * four_letter.c: queries ZooKeeper servers with four-letter commands.
 *
 * The first round connects to every address of every server and selects, per server, the first address that accepted.
 * The second round opens one connection per command to that address. The connections of a round run in parallel.
 */
#include "config.h"

#include "zk/four_letter.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "codec/connect.h"
#include "core/model/limits.h"
#include "core/util/alloc.h"

#define TEXT_MAX (64 * 1024)
#define ADDRESSES_MAX 4 /* addresses tried per server */
#define LARGE_MS 300    /* a server that rejects a request length closes the connection within this time */

/*
 * A pseudo command that tests jute.maxbuffer. It sends only the length prefix of a request of REQUEST_BYTES_MAX bytes,
 * and a server with a smaller limit closes the connection immediately. No request body follows, so nothing is executed.
 */
#define LARGE FOUR_LETTER_COUNT

static const char *const command_names[FOUR_LETTER_COUNT] = { "srvr", "conf", "mntr" };

struct exchange {
	int server;
	int command; /* an enum four_letter_command, LARGE, or -1 to connect only */
	int fd;      /* -1 = the exchange has finished */
	struct sockaddr_storage to;
	socklen_t to_len;
	bool connected, closed;
	int error; /* errno value of a failed connect or send; 0 = none */
	int64_t began_ms, until_ms;
	int took_ms; /* time taken to connect */
	char *text;
	size_t len;
};

static int64_t
monotonic_ms(void)
{
	struct timespec now;

	clock_gettime(CLOCK_BOOTTIME, &now);
	return now.tv_sec * 1000LL + now.tv_nsec / 1000000;
}

static void
end_exchange(struct exchange *exchange)
{
	if (exchange->fd >= 0)
		close(exchange->fd);
	exchange->fd = -1;
}

static void
begin_exchange(struct exchange *exchange, int64_t until_ms)
{
	exchange->began_ms = monotonic_ms();
	exchange->until_ms = until_ms;
	exchange->fd = socket(exchange->to.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (exchange->fd < 0 ||
	    (connect(exchange->fd, (struct sockaddr *)&exchange->to, exchange->to_len) && errno != EINPROGRESS)) {
		exchange->error = errno;
		end_exchange(exchange);
	}
}

static void
send_command(struct exchange *exchange)
{
	uint32_t length = htonl(REQUEST_BYTES_MAX);
	const void *bytes = exchange->command == LARGE ? (const void *)&length : command_names[exchange->command];

	if (send(exchange->fd, bytes, 4, MSG_NOSIGNAL) != 4) {
		exchange->error = errno;
		end_exchange(exchange);
	} else if (exchange->command == LARGE && exchange->until_ms > monotonic_ms() + LARGE_MS) {
		exchange->until_ms = monotonic_ms() + LARGE_MS;
	}
}

static void
on_connected(struct exchange *exchange)
{
	socklen_t size = sizeof exchange->error;

	if (getsockopt(exchange->fd, SOL_SOCKET, SO_ERROR, &exchange->error, &size) || exchange->error) {
		end_exchange(exchange);
		return;
	}
	exchange->connected = true;
	exchange->took_ms = (int)(monotonic_ms() - exchange->began_ms);
	if (exchange->command < 0)
		end_exchange(exchange);
	else
		send_command(exchange);
}

static void
on_readable(struct exchange *exchange)
{
	char buffer[8192];
	ssize_t len = recv(exchange->fd, buffer, sizeof buffer, 0);

	if (len < 0 && (errno == EAGAIN || errno == EINTR))
		return;
	if (len <= 0) {
		exchange->closed = true;
		end_exchange(exchange);
		return;
	}
	if (exchange->len + (size_t)len >= TEXT_MAX) {
		end_exchange(exchange); /* keep the truncated reply */
		return;
	}
	exchange->text = xrealloc(exchange->text, exchange->len + (size_t)len + 1);
	memcpy(exchange->text + exchange->len, buffer, (size_t)len);
	exchange->len += (size_t)len;
	exchange->text[exchange->len] = '\0';
}

/* Waits for I/O once and advances the exchanges. Returns false when all of them have finished. */
static bool
poll_once(struct exchange *exchanges, int count, struct pollfd *fds)
{
	int64_t now = monotonic_ms(), until = INT64_MAX;

	for (int i = 0; i < count; i++) {
		if (exchanges[i].fd >= 0 && exchanges[i].until_ms <= now)
			end_exchange(&exchanges[i]);
		fds[i] = (struct pollfd){ .fd = exchanges[i].fd, .events = exchanges[i].connected ? POLLIN : POLLOUT };
		if (exchanges[i].fd >= 0 && exchanges[i].until_ms < until)
			until = exchanges[i].until_ms;
	}
	if (until == INT64_MAX)
		return false;
	if (poll(fds, (nfds_t)count, (int)(until - now)) <= 0)
		return true;
	for (int i = 0; i < count; i++) {
		if (exchanges[i].fd < 0 || !fds[i].revents)
			continue;
		if (exchanges[i].connected)
			on_readable(&exchanges[i]);
		else
			on_connected(&exchanges[i]);
	}
	return true;
}

static void
run_exchanges(struct exchange *exchanges, int count, int timeout_ms)
{
	struct pollfd *fds = xcalloc((size_t)count + 1, sizeof *fds);

	for (int i = 0; i < count; i++)
		begin_exchange(&exchanges[i], monotonic_ms() + timeout_ms);
	while (poll_once(exchanges, count, fds))
		;
	free(fds);
}

/* ---- addresses ---- */

/* Resolves the server's name and appends a connect-only exchange for each of its addresses. */
static void
resolve_server(struct four_letter_server *server, int index, struct exchange *exchanges, int *count)
{
	struct addrinfo hints = { .ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM }, *found;
	struct server_name name;
	char port[16];
	int used = 0;

	if (!server_name_parse(server->name, strlen(server->name), &name)) {
		server->why = "invalid server name";
		return;
	}
	server_name_use_tunnel(&name);
	snprintf(port, sizeof port, "%d", name.port);
	int error = getaddrinfo(name.host, port, &hints, &found);
	if (error) {
		server->why = gai_strerror(error);
		server->refused = error == EAI_NONAME;
		return;
	}
	for (struct addrinfo *at = found; at && used < ADDRESSES_MAX; at = at->ai_next, used++) {
		struct exchange *exchange = &exchanges[(*count)++];

		*exchange = (struct exchange){ .server = index, .command = -1, .fd = -1, .to_len = at->ai_addrlen };
		memcpy(&exchange->to, at->ai_addr, at->ai_addrlen);
	}
	freeaddrinfo(found);
}

static const char *
failure_reason(int error)
{
	switch (error) {
	case 0:
	case ETIMEDOUT:
		return "connection timed out: the host may be down or behind a firewall";
	case ECONNREFUSED:
		return "connection refused: no server is listening on this port";
	case EHOSTUNREACH:
	case ENETUNREACH:
		return "no route to host";
	case ECONNRESET:
	case EPIPE:
		return FOUR_LETTER_CLOSED_AT_ONCE;
	default:
		return "cannot connect";
	}
}

/* Returns true if the server's address belongs to this machine, which is the case if a socket can be bound to it. */
static bool
is_local(const struct exchange *exchange)
{
	struct sockaddr_storage address = exchange->to;
	int fd = socket(address.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);

	if (fd < 0)
		return false;
	if (address.ss_family == AF_INET)
		((struct sockaddr_in *)&address)->sin_port = 0;
	else
		((struct sockaddr_in6 *)&address)->sin6_port = 0;
	const bool local = bind(fd, (struct sockaddr *)&address, exchange->to_len) == 0;
	close(fd);
	return local;
}

/* Evaluates the first round: records each server's first reachable address, or the reason why there is none. */
static void
record_addresses(struct four_letter *result, struct exchange *exchanges, int count)
{
	for (int i = 0; i < count; i++) {
		struct exchange *exchange = &exchanges[i];
		struct four_letter_server *server = &result->servers[exchange->server];
		char host[NI_MAXHOST], port[NI_MAXSERV];

		if (!exchange->connected && !server->address[0])
			server->why =
			    hosts_use_tls(server->name) ? FOUR_LETTER_NO_TUNNEL : failure_reason(exchange->error);
		if (!exchange->connected && !server->address[0])
			server->refused = exchange->error == ECONNREFUSED;
		if (!exchange->connected || server->address[0])
			continue;
		server->why = NULL;
		server->local = is_local(exchange);
		server->connect_ms = exchange->took_ms;
		if (getnameinfo((struct sockaddr *)&exchange->to, exchange->to_len, host, sizeof host, port,
			sizeof port, NI_NUMERICHOST | NI_NUMERICSERV) == 0)
			snprintf(server->address, sizeof server->address, "%.50s:%.8s", host, port);
	}
}

static void
store_answer(struct four_letter_server *server, struct exchange *exchange)
{
	if (exchange->command == LARGE) {
		server->large_known = exchange->connected && !exchange->error && !server->why;
		server->large_ok = !exchange->closed;
		return;
	}
	/* The tunnel accepts connections even if it cannot reach the server. */
	if (exchange->command == FOUR_LETTER_SRVR && !exchange->len && hosts_use_tls(server->name))
		server->why =
		    exchange->closed || exchange->error ? FOUR_LETTER_TUNNEL_CLOSED : FOUR_LETTER_TUNNEL_TIMEOUT;
	if (!exchange->len)
		return;
	if (strstr(exchange->text, "not in the whitelist")) {
		server->state[exchange->command] = FOUR_LETTER_DENIED;
		return;
	}
	server->state[exchange->command] = FOUR_LETTER_ANSWERED;
	server->text[exchange->command] = exchange->text;
	exchange->text = NULL;
}

/* ---- queries ---- */

static int
split_servers(const char *hosts, struct four_letter *result)
{
	int most = 1;

	for (const char *p = hosts; *p; p++)
		most += *p == ',';
	result->servers = xcalloc((size_t)most, sizeof *result->servers);
	for (const char *p = hosts; *p;) {
		size_t len = strcspn(p, ",");

		if (len)
			snprintf(result->servers[result->count++].name, sizeof result->servers[0].name, "%.*s",
			    (int)len, p);
		p += len + (p[len] == ',');
	}
	return most;
}

/* Prepares the first commands for the first reachable address of each server. Returns the number of exchanges. */
static int
prepare_commands(const struct four_letter *result, const struct exchange *first, int first_count, int commands,
    struct exchange *exchanges)
{
	int count = 0;

	for (int s = 0; s < result->count; s++) {
		int i = 0;

		while (i < first_count && !(first[i].server == s && first[i].connected))
			i++;
		for (int command = 0; i < first_count && command < commands; command++)
			exchanges[count++] = (struct exchange){
				.server = s, .command = command, .fd = -1, .to = first[i].to, .to_len = first[i].to_len
			};
	}
	return count;
}

static struct four_letter *
query_servers(const char *hosts, int timeout_ms, int commands)
{
	struct four_letter *result = xcalloc(1, sizeof *result);
	int most = split_servers(hosts, result), first_count = 0;
	struct exchange *first = xcalloc((size_t)most * ADDRESSES_MAX, sizeof *first);
	struct exchange *exchanges = xcalloc((size_t)most * (FOUR_LETTER_COUNT + 1), sizeof *exchanges);

	for (int i = 0; i < result->count; i++)
		resolve_server(&result->servers[i], i, first, &first_count);
	run_exchanges(first, first_count, timeout_ms / 2);
	record_addresses(result, first, first_count);
	int count = prepare_commands(result, first, first_count, commands, exchanges);
	run_exchanges(exchanges, count, timeout_ms / 2);
	for (int i = 0; i < count; i++) {
		store_answer(&result->servers[exchanges[i].server], &exchanges[i]);
		free(exchanges[i].text);
	}
	free(first);
	free(exchanges);
	return result;
}

struct four_letter *
four_letter_query(const char *hosts, int timeout_ms)
{
	return query_servers(hosts, timeout_ms, LARGE + 1);
}

struct four_letter *
four_letter_query_status(const char *hosts, int timeout_ms)
{
	return query_servers(hosts, timeout_ms, FOUR_LETTER_SRVR + 1);
}

struct four_letter *
four_letter_probe(const char *hosts, int timeout_ms)
{
	return query_servers(hosts, 2 * timeout_ms, 0);
}

void
four_letter_free(struct four_letter *result)
{
	if (!result)
		return;
	for (int i = 0; i < result->count; i++)
		for (int k = 0; k < FOUR_LETTER_COUNT; k++)
			free(result->servers[i].text[k]);
	free(result->servers);
	free(result);
}
