/* SPDX-License-Identifier: Apache-2.0 */
/*
 * routes.h: the HTTP interface of zkq-store; src/store/README lists the requests.
 */
#pragma once

#include "store/exchange.h"

/* The handler of the HTTP server. context is the session. Checks the token, and calls one of the functions below. */
void routes_on_request(void *context, struct http_request *request);

/* The first step of an exchange. It must check the grant. path is what follows the prefix of the route. */
typedef void route_fn(struct exchange *exchange, const char *path);

route_fn history_get, input_get, input_put, output_get, output_put;
