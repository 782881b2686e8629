/* SPDX-License-Identifier: Apache-2.0 */
/*
 * listener.c: listening TCP sockets and their externally reachable addresses.
 */
#include "config.h"

#include "io/listener.h"

#include <arpa/inet.h>
#include <errno.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define INVALID_ADDRESS "not HOST[:PORT]"
#define ADDRESS_TEXT_MAX 256 /* longer than any valid host name */
#define LOCAL_CONNECT_MS 100 /* a connection to this machine completes at once unless a firewall drops it */
#define BACKLOG 512          /* when the accept queue is full, clients retry only after a whole second */

/* Returns true if host is an IPv6 address, such as "::1" or "fe80::1%eth0". The scope is not validated. */
static bool
is_ipv6(const char *host)
{
	char number[INET6_ADDRSTRLEN];
	size_t len = strcspn(host, "%");
	struct in6_addr address;

	if (len >= sizeof number)
		return false;
	memcpy(number, host, len);
	number[len] = '\0';
	return inet_pton(AF_INET6, number, &address) == 1;
}

/*
 * Splits address in place into *host and *port, each NULL if absent. A bare IPv6 address such as "::1" is a host.
 * Returns false on a syntax error.
 */
static bool
split_address(char *address, const char **host, const char **port)
{
	char *colon;

	*port = NULL;
	if (address[0] == '[') {
		char *end = strchr(address, ']');
		if (!end || (end[1] && end[1] != ':'))
			return false;
		*host = address + 1;
		if (end[1])
			*port = end + 2;
		*end = '\0';
	} else {
		*host = address;
		colon = strchr(address, ':');
		if (colon && !strchr(colon + 1, ':')) {
			*colon = '\0';
			*port = colon + 1;
		}
	}
	if ((address[0] == '[' || strchr(*host, ':')) && !is_ipv6(*host))
		return false;
	if (!**host)
		*host = NULL;
	return !*port || (**port && strspn(*port, "0123456789") == strlen(*port) && strtol(*port, NULL, 10) <= 65535);
}

static int
open_one(const struct addrinfo *info)
{
	int on = 1;
	int fd = socket(info->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

	if (fd < 0)
		return -1;
	setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on); /* accepted connections inherit it */
	if (bind(fd, info->ai_addr, info->ai_addrlen) == 0 && listen(fd, BACKLOG) == 0)
		return fd;
	int error = errno;
	close(fd);
	errno = error;
	return -1;
}

const char *
listener_validate(const char *address)
{
	const char *host, *port;
	char copy[ADDRESS_TEXT_MAX];

	return *address && strlen(address) < sizeof copy && split_address(strcpy(copy, address), &host, &port)
	    ? NULL
	    : INVALID_ADDRESS;
}

static int
open_at(const char *host, const char *port, const char **why)
{
	struct addrinfo hints = { .ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE | AI_NUMERICSERV }, *list;
	int fd = -1, error = getaddrinfo(host, port, &hints, &list);

	if (error != 0) {
		*why = gai_strerror(error);
		return -1;
	}
	for (const struct addrinfo *info = list; info && fd < 0; info = info->ai_next)
		fd = open_one(info);
	if (fd < 0)
		*why = strerror(errno);
	freeaddrinfo(list);
	return fd;
}

int
listener_open_preferring(const char *address, int preferred_port, bool *taken, const char **why)
{
	const char *host, *port;
	char copy[ADDRESS_TEXT_MAX], preferred[16];

	errno = 0;
	*taken = false;
	if (strlen(address) >= sizeof copy || !split_address(strcpy(copy, address), &host, &port)) {
		*why = INVALID_ADDRESS;
		return -1;
	}
	snprintf(preferred, sizeof preferred, "%d", preferred_port);
	int fd = open_at(host, port ? port : preferred, why);
	*taken = fd < 0 && !port && errno == EADDRINUSE;
	return *taken ? open_at(host, "0", why) : fd;
}

int
listener_open(const char *address, const char **why)
{
	bool taken;

	return listener_open_preferring(address, 0, &taken, why);
}

/* ---- addresses that other machines can reach ---- */

/* Converts a numeric host and port (which may be NULL) to a socket address. Returns false if either is not numeric. */
static bool
parse_numeric(const char *host, const char *port, struct sockaddr_storage *address)
{
	const struct addrinfo hints = { .ai_flags = AI_NUMERICHOST | AI_NUMERICSERV };
	struct addrinfo *found;

	if (!host || getaddrinfo(host, port, &hints, &found) != 0)
		return false;
	memset(address, 0, sizeof *address);
	memcpy(address, found->ai_addr, found->ai_addrlen);
	freeaddrinfo(found);
	return true;
}

/* Returns true for a loopback address or an IPv6 link-local address, which other machines cannot use as it is. */
static bool
is_local_only(const struct sockaddr *address)
{
	if (address->sa_family == AF_INET)
		return ntohl(((const struct sockaddr_in *)address)->sin_addr.s_addr) >> 24 == IN_LOOPBACKNET;
	const struct in6_addr *ipv6 = &((const struct sockaddr_in6 *)address)->sin6_addr;
	return IN6_IS_ADDR_LOOPBACK(ipv6) || IN6_IS_ADDR_LINKLOCAL(ipv6) ||
	    (IN6_IS_ADDR_V4MAPPED(ipv6) && ipv6->s6_addr[12] == IN_LOOPBACKNET);
}

bool
listener_is_local_only(const char *address)
{
	struct sockaddr_storage parsed;
	const char *host, *port;
	char copy[ADDRESS_TEXT_MAX];

	return strlen(address) < sizeof copy && split_address(strcpy(copy, address), &host, &port) &&
	    parse_numeric(host, NULL, &parsed) && is_local_only((struct sockaddr *)&parsed);
}

static bool
format_external(const struct sockaddr *address, char host[ADDRESS_SIZE])
{
	const socklen_t len = address->sa_family == AF_INET ? sizeof(struct sockaddr_in) : sizeof(struct sockaddr_in6);

	return !is_local_only(address) && getnameinfo(address, len, host, ADDRESS_SIZE, NULL, 0, NI_NUMERICHOST) == 0;
}

/*
 * Finds the source address of the default route. Connecting a UDP socket selects a route without sending a packet; the
 * destination addresses used here are reserved for documentation.
 */
static bool
find_default_route_host(int family, char host[ADDRESS_SIZE])
{
	struct sockaddr_storage address;
	socklen_t len = sizeof address;
	int fd = socket(family, SOCK_DGRAM | SOCK_CLOEXEC, 0);

	if (fd < 0)
		return false;
	bool found = parse_numeric(family == AF_INET ? "198.51.100.1" : "2001:db8::1", "9", &address) &&
	    connect(fd, (struct sockaddr *)&address, len) == 0 &&
	    getsockname(fd, (struct sockaddr *)&address, &len) == 0 &&
	    format_external((struct sockaddr *)&address, host);
	close(fd);
	return found;
}

/* Returns true if a TCP connection to host and port succeeds. With port 0 it returns true without testing. */
static bool
accepts_connections(const char *host, int port)
{
	struct sockaddr_storage address;
	char service[16];

	if (port == 0)
		return true;
	snprintf(service, sizeof service, "%d", port);
	if (!parse_numeric(host, service, &address))
		return false;
	struct pollfd wanted = { socket(address.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0), POLLOUT, 0 };
	if (wanted.fd < 0)
		return false;
	bool accepted =
	    (connect(wanted.fd, (struct sockaddr *)&address, sizeof address) == 0 || errno == EINPROGRESS) &&
	    poll(&wanted, 1, LOCAL_CONNECT_MS) == 1 && wanted.revents == POLLOUT;
	close(wanted.fd);
	return accepted;
}

static bool
find_external_host(int family, int port, char host[ADDRESS_SIZE])
{
	struct ifaddrs *list;
	bool found = find_default_route_host(family, host) && accepts_connections(host, port);

	if (found || getifaddrs(&list) != 0)
		return found;
	for (const struct ifaddrs *entry = list; entry && !found; entry = entry->ifa_next) {
		found = entry->ifa_addr && entry->ifa_addr->sa_family == family && entry->ifa_flags & IFF_UP &&
		    !(entry->ifa_flags & IFF_LOOPBACK) && format_external(entry->ifa_addr, host) &&
		    accepts_connections(host, port);
	}
	freeifaddrs(list);
	return found;
}

bool
listener_external_host(int port, char host[ADDRESS_SIZE])
{
	return find_external_host(AF_INET, port, host) || find_external_host(AF_INET6, port, host);
}

bool
listener_address(int fd, const char *host, char buffer[ADDRESS_SIZE])
{
	static const struct in6_addr any = IN6ADDR_ANY_INIT;
	struct sockaddr_storage name;
	socklen_t len = sizeof name;
	char own[ADDRESS_SIZE], port[8];

	if (getsockname(fd, (struct sockaddr *)&name, &len) != 0 ||
	    getnameinfo((struct sockaddr *)&name, len, own, sizeof own, port, sizeof port,
		NI_NUMERICHOST | NI_NUMERICSERV) != 0)
		return false;
	const bool ipv4 = name.ss_family == AF_INET;
	const bool all = ipv4 ? ((struct sockaddr_in *)&name)->sin_addr.s_addr == htonl(INADDR_ANY)
			      : memcmp(&((struct sockaddr_in6 *)&name)->sin6_addr, &any, sizeof any) == 0;
	if (!all) {
		host = own;
	} else if (!host) {
		return false;
	} else if (listener_is_local_only(host) || (ipv4 && is_ipv6(host))) {
		if (ipv4 ? find_external_host(AF_INET, 0, own) : listener_external_host(0, own))
			host = own;
		else if (ipv4)
			host = "127.0.0.1";
	}
	snprintf(buffer, ADDRESS_SIZE, strchr(host, ':') ? "[%.64s]:%s" : "%.64s:%s", host, port);
	return true;
}
