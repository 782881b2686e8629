/* SPDX-License-Identifier: Apache-2.0 */
/*
 * request.h: validates, measures and copies raw requests. Internal to zk/.
 */
#pragma once

#include <stddef.h>

#include "codec/raw.h"

/*
 * Returns an upper estimate of the request's size on the wire. Returns 0 if the request is malformed or exceeds
 * REQUEST_BYTES_MAX; such a request must not be passed to the client library.
 */
size_t request_bytes(const struct raw_request *raw);
/* Returns a deep copy in a single allocation, which the caller releases with free(). */
struct raw_request *request_copy(const struct raw_request *raw);
