/* SPDX-License-Identifier: Apache-2.0 */
/*
 * unix_socket.h: listens on a Unix socket. Any local user can take a TCP port while the server restarts, and then gets
 * the credentials that a proxy sends to it. Only those who can write to its directory can replace a socket.
 */
#pragma once

#include <stddef.h>

/* Returns the path in an address of the form unix:PATH, or NULL for any other address. */
const char *unix_socket_find_path(const char *address);
/* Returns NULL if a socket can have this path, and otherwise a static error text. */
const char *unix_socket_validate(const char *path);
/*
 * Listens at a valid path, and lets every user connect. Replaces the socket of a server that has ended. Refuses a
 * directory that another user could change. Returns a non-blocking socket, or -1 with the reason in why.
 */
int unix_socket_listen(const char *path, char *why, size_t why_size);
