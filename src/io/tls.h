/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tls.h: TLS for the HTTP server.
 */
#pragma once

struct bufferevent;
struct event_base;

/* Reads PEM files for use by new connections. Returns NULL, or keeps the old ones and returns a static error text. */
const char *tls_load(const char *certificate_file, const char *key_file);
/* Returns the SHA-256 of the loaded certificate in hexadecimal, in a static buffer. */
const char *tls_fingerprint(void);
/* For http_conf.new_buffer. Requires a successful tls_load(). */
struct bufferevent *tls_new_buffer(struct event_base *base);
