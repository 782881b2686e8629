/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tls.h: TLS for the HTTP server.
 */
#pragma once

#include <stdbool.h>

struct bufferevent;
struct event_base;

/* Reads PEM files for use by new connections. On failure, logs the reason, keeps the old ones and returns false. */
bool tls_load(const char *certificate_file, const char *key_file);
/* For http_conf.new_buffer. Requires a successful tls_load(). */
struct bufferevent *tls_new_buffer(struct event_base *base);
