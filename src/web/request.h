/* SPDX-License-Identifier: Apache-2.0 */
/*
 * request.h: adapts a request that came over HTTP before libzkq gets it.
 */
#pragma once

#include "web/exchange.h"

/*
 * Packs the scripts and files of the tasks in a request, and applies the restrictions of HTTP clients. Returns false
 * after ending the exchange and releasing the request.
 */
bool request_prepare(struct exchange *exchange, const char *method, json_t *request);
