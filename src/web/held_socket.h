/* SPDX-License-Identifier: Apache-2.0 */
/*
 * held_socket.h: the listening sockets that systemd holds for the service, so that no other program can take its port.
 * Each address is "HOST:PORT", with brackets around an IPv6 address.
 */
#pragma once

#include "io/listener.h"

#define HELD_SOCKETS_MAX 2

/* The numeric addresses of a server. The first is the configured one. */
struct held_addresses {
	char list[HELD_SOCKETS_MAX][ADDRESS_SIZE];
	int count;
};

/*
 * Finds the address at which listener_open() would listen, even if the port is in use. The name localhost stands for
 * both 127.0.0.1 and ::1. If a fixed port is reachable at only one of them, the other is added, because a program that
 * listened there would receive the clients' keys. May block during a DNS lookup. Returns NULL, or a static error text.
 */
const char *held_socket_resolve(const char *address, struct held_addresses *addresses);
/*
 * Sets fds[i] to the non-blocking socket for addresses->list[i] from those in LISTEN_FDS, or to -1. Closes the others,
 * so that the server is never reachable at an address that its settings do not name.
 */
void held_socket_take(const struct held_addresses *addresses, int fds[HELD_SOCKETS_MAX]);
