/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pool.h: the idle connections of a handle to workers and stores, which save later requests the TLS handshake. The pin
 * identifies the server. Nothing is sent when a connection is closed, so a forked child cannot disturb its parent.
 */
#pragma once

#include "base/tls.h"
#include "lib/handle/call.h"

/* Takes ownership of a socket and its TLS state, and closes them unless pool_take() wants them soon. */
void pool_put(struct zkq *handle, const char *pin, int fd, struct tls *tls);
/* Returns a socket and sets *tls, or returns -1. The server may have closed the connection. */
int pool_take(struct zkq *handle, const char *pin, struct tls **tls);
/* Returns when pool_expire() is due, by link_now_ms(), or NEVER. */
int64_t pool_due_ms(const struct zkq *handle);
/* Closes the connections that have been idle for too long at now_ms; NEVER = all. */
void pool_expire(struct zkq *handle, int64_t now_ms);
