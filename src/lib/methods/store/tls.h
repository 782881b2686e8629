/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tls.h: the client side of a TLS connection. The server is authenticated by the SHA-256 of its certificate, which
 * comes from ZooKeeper, so clients need no certificate authority.
 */
#pragma once

#include <sys/types.h>

struct tls_client;

/* Starts TLS on a non-blocking socket, which stays the caller's. Returns NULL, and a static text in *why, on error. */
struct tls_client *tls_client_new(int fd, const char *certificate, const char **why);
/* client may be NULL. */
void tls_client_free(struct tls_client *client);
/* These act as send() and recv(). errno is EKEYREJECTED for a wrong certificate, to which nothing is sent. */
ssize_t tls_client_send(struct tls_client *client, const void *data, size_t size);
ssize_t tls_client_receive(struct tls_client *client, void *data, size_t size);
/* Returns the events to poll for before the next of these calls. */
short tls_client_events(const struct tls_client *client);
