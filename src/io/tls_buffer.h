/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tls_buffer.h: adds TLS to the socket bufferevent of an accepted connection, with the key of base/tls.h. The buffers
 * for TLS in libevent cannot share a port with plain HTTP, because evhttp wants a buffer before any byte has arrived.
 * All functions run on the thread of the event loop.
 */
#pragma once

#include <stdbool.h>

struct bufferevent;

enum tls_mode {
	TLS_OFF,
	TLS_OPTIONAL, /* the first byte from the client decides */
	TLS_REQUIRED,
};

/* Call this when buffer has its descriptor, and before it has read anything. */
void tls_buffer_start(struct bufferevent *buffer, enum tls_mode mode);
/* Returns whether the connection on fd is encrypted. */
bool tls_buffer_is_active(int fd);
/* Frees the TLS state of fd, if any. If its buffer still exists, all further reads and writes fail. */
void tls_buffer_end(int fd);
