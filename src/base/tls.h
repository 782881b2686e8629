/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tls.h: TLS connections on non-blocking sockets. A client authenticates its server by a pin, which it reads from
 * ZooKeeper, so there is no certificate authority. A pin is "sha256//" and the SHA-256 of the server's public key in
 * base64, as for the option --pinnedpubkey of curl.
 *
 * OpenSSL is loaded on first use, because linking it would slow the start of every command and helper process.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#define TLS_PIN_SIZE 53       /* with its NUL */
#define TLS_RECORD_SIZE 16384 /* the most data in one record */

struct tls;

/* Loads OpenSSL, once. Returns NULL or a static error text. For processes that may be unable to load it later. */
const char *tls_load_library(void);
/* Returns the system's CA certificates, or NULL. A bundled libcurl does not know where a distribution keeps them. */
const char *tls_find_ca_file(void);
/* Returns whether text has the syntax of a pin. */
bool tls_pin_ok(const char *text);

/* These set the key of the process for tls_accept(), on its thread. They return NULL or a static error text. */

/* Generates a key that exists only in memory, and writes its pin. */
const char *tls_generate_key(char pin[TLS_PIN_SIZE]);
/* Reads PEM files. After an error, the previous key stays in use. */
const char *tls_read_key(const char *certificate_file, const char *key_file);

/* These begin a connection on fd, which stays the caller's. The handshake is part of sending and receiving. */

/* Returns NULL if the process has no key. */
struct tls *tls_accept(int fd);
/* Returns NULL, and a static text in *why, on error. Any thread may call this. */
struct tls *tls_connect(int fd, const char *pin, const char **why);
/* Sends nothing, so the peer cannot distinguish this from a broken connection. tls may be NULL. */
void tls_free(struct tls *tls);

/*
 * These act as send() and recv(). errno is EKEYREJECTED if the server does not have the pinned key; no data is then
 * exchanged with it. Data that was not sent must be offered again, though it may move. If size is at least
 * TLS_RECORD_SIZE, tls_receive() leaves no data where poll() cannot see it.
 */
ssize_t tls_send(struct tls *tls, const void *data, size_t size);
ssize_t tls_receive(struct tls *tls, void *data, size_t size);
/* Returns the events to poll for before the next of these calls. */
short tls_events(const struct tls *tls);
