/* SPDX-License-Identifier: Apache-2.0 */
/*
 * held_socket.h: the listening socket that systemd holds for the service, so that no other program can take its port.
 * Each address is "HOST:PORT", with brackets around an IPv6 address.
 */
#pragma once

#include "io/listener.h"

/*
 * Writes the numeric form of the address at which listener_open() would listen, even if the port is in use. May block
 * during a DNS lookup. Returns NULL, or a static error text.
 */
const char *held_socket_resolve(const char *address, char numeric[ADDRESS_SIZE]);
/*
 * Returns the non-blocking socket with this address from those in LISTEN_FDS, or -1. Closes the others, so that the
 * server is never reachable at an address that its settings do not name. address may be NULL.
 */
int held_socket_take(const char *address);
