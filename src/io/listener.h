/* SPDX-License-Identifier: Apache-2.0 */
/*
 * listener.h: opens listening TCP sockets and finds the addresses at which clients can reach them.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#define ADDRESS_SIZE 80 /* buffer size for "[ipv6%scope]:port" */

/* Checks the syntax of a listen address without resolving it. Returns NULL if valid, otherwise a static error text. */
const char *listener_validate(const char *address);
/*
 * Listens on "host", "host:port", "[ipv6]:port" or ":port". A missing port or 0 selects any free port, and a missing
 * host means all addresses. May block during a DNS lookup. Returns a non-blocking socket, or -1 with an error text in
 * *why; errno is EADDRINUSE if the port is in use.
 */
int listener_open(const char *address, const char **why);
/*
 * Like listener_open(), but an address without a port means preferred_port. If that port is in use, any free one is
 * used, and *taken is set.
 */
int listener_open_preferring(const char *address, int preferred_port, bool *taken, const char **why);
/*
 * Writes the address at which clients reach the listening socket fd, such as "10.0.0.7:9798". For a socket bound to all
 * addresses, host is used, or an external address of this machine if host is unusable from other machines. Returns
 * false on error, or if host is needed but NULL.
 */
bool listener_address(int fd, const char *host, char buffer[ADDRESS_SIZE]);
/*
 * Returns whether address, HOST[:PORT], is a numeric loopback or link-local address, which other machines cannot use.
 */
bool listener_is_local_only(const char *address);
/*
 * Finds a numeric address of this machine that other machines can use, preferring that of the default route. If port is
 * not 0, a server must accept connections at that address and port. Returns false if there is none.
 */
bool listener_external_host(int port, char host[ADDRESS_SIZE]);
