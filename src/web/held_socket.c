/* SPDX-License-Identifier: Apache-2.0 */
/*
 * held_socket.c: takes sockets as sd_listen_fds(3) describes. etc/zkq-web-socket gives systemd the address.
 */
#include "config.h"

#include "web/held_socket.h"

#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/log.h"
#include "base/words.h"
#include "core/util/alloc.h"

#define FIRST_FD 3
#define FDS_MAX 64

/* Writes the address of a TCP socket. port replaces its own, unless it is NULL. Returns false for other descriptors. */
static bool
format_address(int fd, const char *port, char text[ADDRESS_SIZE])
{
	struct sockaddr_storage name = { 0 };
	socklen_t len = sizeof name;
	char host[ADDRESS_SIZE], own_port[8];

	if (getsockname(fd, (struct sockaddr *)&name, &len) != 0 ||
	    (name.ss_family != AF_INET && name.ss_family != AF_INET6) ||
	    getnameinfo((struct sockaddr *)&name, len, host, sizeof host, own_port, sizeof own_port,
		NI_NUMERICHOST | NI_NUMERICSERV) != 0)
		return false;
	snprintf(text, ADDRESS_SIZE, name.ss_family == AF_INET ? "%.64s:%d" : "[%.64s]:%d", host,
	    atoi(port ? port : own_port));
	return true;
}

/* A name can have several addresses, of which the server takes the first that belongs to this machine. */
static const char *
resolve_address(const char *address, char numeric[ADDRESS_SIZE])
{
	const char *port = strrchr(address, ':') + 1;
	char *any_port = xasprintf("%.*s0", (int)(port - address), address);
	const char *why = NULL;
	const int fd = listener_open(any_port, &why);

	free(any_port);
	if (fd < 0)
		return why;
	why = format_address(fd, port, numeric) ? NULL : strerror(errno);
	close(fd);
	return why;
}

const char *
held_socket_resolve(const char *address, struct held_addresses *addresses)
{
	const char *why = resolve_address(address, addresses->list[0]);

	addresses->count = why ? 0 : 1;
	if (why)
		return why;
	const char *first = addresses->list[0], *port = strrchr(first, ':');
	const bool lacks_ipv6 = has_prefix(first, "127.0.0.1:") || has_prefix(first, "0.0.0.0:");

	if (strcmp(port, ":0") == 0 || (!lacks_ipv6 && !has_prefix(first, "[::1]:")))
		return NULL;
	char *other = xasprintf("%s%s", lacks_ipv6 ? "[::1]" : "127.0.0.1", port);

	/* If this machine lacks the address, no other program can listen there either. */
	if (!resolve_address(other, addresses->list[1]))
		addresses->count++;
	free(other);
	return NULL;
}

static int
count_inherited(void)
{
	const char *pid = getenv("LISTEN_PID"), *count = getenv("LISTEN_FDS");
	const long number = pid && count && atol(pid) == getpid() ? atol(count) : 0;

	return number > 0 && number <= FDS_MAX ? (int)number : 0;
}

void
held_socket_take(const struct held_addresses *addresses, int fds[HELD_SOCKETS_MAX])
{
	const int count = count_inherited(), on = 1;

	for (int i = 0; i < HELD_SOCKETS_MAX; i++)
		fds[i] = -1;
	for (int fd = FIRST_FD; fd < FIRST_FD + count; fd++) {
		char held[ADDRESS_SIZE] = "another address";
		int at = 0;

		format_address(fd, NULL, held);
		while (at < addresses->count && strcmp(held, addresses->list[at]) != 0)
			at++;
		if (at == addresses->count || fds[at] >= 0) {
			log_warning("not using the inherited socket for %s, because it is not that of http-address",
			    held);
			close(fd);
			continue;
		}
		fds[at] = fd;
		fcntl(fd, F_SETFD, FD_CLOEXEC);
		fcntl(fd, F_SETFL, O_NONBLOCK);
		setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
	}
}
