/* SPDX-License-Identifier: Apache-2.0 */
/*
 * spec.h: openapi.json. The server takes the served methods and the query parameters of each route from that file, so
 * it cannot disagree with its description.
 */
#pragma once

#include "web/exchange.h"

/* Reads the file from the data directory. Returns false after logging an error. */
bool spec_load(void);
/* Returns whether the method may be called over HTTP: it is among the paths, or it exists for the console. */
bool spec_serves_method(const char *name);
/* Returns whether the reply of a method that is served has the member "items". */
bool spec_has_items(const char *name);
/*
 * Converts the query to the types that the operation declares, and adds it to exchange->parameters. path is a key of
 * "paths"; if there is no such operation, no parameters are allowed. Returns false after ending the exchange.
 */
bool spec_read_query(struct exchange *exchange, const char *path);
