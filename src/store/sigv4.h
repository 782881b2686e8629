/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sigv4.h: signs requests to S3 with AWS Signature Version 4. libcurl could do that, but its versions 8.14 to 8.18 sign
 * an encoded "+" in a query wrongly, and most continuation tokens of Amazon S3 contain one.
 */
#pragma once

#include <stddef.h>

#include "core/util/arena.h"

struct sigv4_credentials {
	const char *key_id, *secret, *region;
};

struct sigv4_header {
	const char *name;  /* in lower case */
	const char *value; /* without white space at its ends; NULL = the request lacks this header */
};

/* All parts are signed as they are, so they must already have their canonical form. */
struct sigv4_request {
	const char *method;
	const char *path;                   /* encoded */
	const char *query;                  /* encoded and sorted, without the question mark; may be "" */
	const struct sigv4_header *headers; /* sorted by name; ends with a NULL name */
	const char *body_sha256;            /* the value of x-amz-content-sha256 */
	const char *time;                   /* the value of x-amz-date, such as 20260301T000000Z */
};

/* Returns the value of the header Authorization, which is allocated in arena. Cannot fail, and is thread-safe. */
const char *sigv4_authorize(struct arena *arena, const struct sigv4_credentials *credentials,
    const struct sigv4_request *request);
