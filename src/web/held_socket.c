/* SPDX-License-Identifier: Apache-2.0 */
/*
 * held_socket.c: takes a socket as sd_listen_fds(3) describes. etc/zkq-web-socket gives systemd the address.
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
const char *
held_socket_resolve(const char *address, char numeric[ADDRESS_SIZE])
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

static int
count_inherited(void)
{
	const char *pid = getenv("LISTEN_PID"), *count = getenv("LISTEN_FDS");
	const long number = pid && count && atol(pid) == getpid() ? atol(count) : 0;

	return number > 0 && number <= FDS_MAX ? (int)number : 0;
}

int
held_socket_take(const char *address)
{
	const int count = count_inherited(), on = 1;
	char wanted[ADDRESS_SIZE] = "";
	int taken = -1;

	if (count > 0 && address)
		held_socket_resolve(address, wanted);
	for (int fd = FIRST_FD; fd < FIRST_FD + count; fd++) {
		char held[ADDRESS_SIZE] = "another address";

		if (format_address(fd, NULL, held) && taken < 0 && strcmp(held, wanted) == 0) {
			taken = fd;
			continue;
		}
		log_warning("not using the inherited socket for %s, because it is not that of http-address", held);
		close(fd);
	}
	if (taken < 0)
		return -1;
	fcntl(taken, F_SETFD, FD_CLOEXEC);
	fcntl(taken, F_SETFL, O_NONBLOCK);
	setsockopt(taken, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
	return taken;
}
