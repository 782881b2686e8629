/* SPDX-License-Identifier: Apache-2.0 */
/*
 * access.h: decides who may use the server. There are three credentials; see SECURITY in zkq-web(1).
 *
 *   an access key, as bearer token   acts in a session with exactly that key
 *   the link key, as bearer token    acts with the server's own access keys, and only reads without --allow-actions
 *   the cookie                       the same; a browser gets it in exchange for the link key
 */
#pragma once

#include "web/exchange.h"

typedef void access_granted_fn(struct exchange *exchange);

/* Checks the Host and Origin headers. Returns false after ending the exchange. */
bool access_check_site(struct exchange *exchange);
/* Sets the session of the exchange and calls on_granted, now or later, or else ends the exchange with an error. */
void access_authenticate(struct exchange *exchange, access_granted_fn *on_granted);
/* Returns a reference to the console's session if the request has a valid cookie, or NULL. Never ends the exchange. */
struct session *access_viewer_session(struct exchange *exchange);
/* Serves /v1/session, which sets, checks and removes the cookie. */
void serve_session(struct exchange *exchange);
