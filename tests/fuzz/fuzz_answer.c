/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes the HTTP client that reads task output, with responses from a worker. The first
 * byte determines how the response is split into pieces, which must not change the result.
 */
#include "config.h"

#include <string.h>

#include "fuzz.h"
#include "lib/store_client/http.h"

#define INPUT_MAX 60000

struct got {
	struct http http;
	char body[INPUT_MAX];
	size_t len;
};

static void
take(void *context, const void *data, size_t size)
{
	struct got *got = context;

	MUST(http_open_now(&got->http) && size > 0 && size <= sizeof got->body - got->len);
	memcpy(got->body + got->len, data, size);
	got->len += size;
}

static void
answer(struct got *got, const uint8_t *data, size_t size, size_t piece)
{
	got->http = (struct http){ .fd = -1, .state = HTTP_HEADERS };
	got->len = 0;
	for (size_t at = 0; at < size && http_open_now(&got->http); at += piece)
		http_parse(&got->http, (const char *)data + at, size - at < piece ? size - at : piece, take, got);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct got whole, pieces;

	if (size < 1 || size > INPUT_MAX)
		return 0;
	answer(&whole, data + 1, size - 1, INPUT_MAX);
	MUST(whole.http.state != HTTP_CLOSED && whole.http.state != HTTP_SENDING);
	MUST(whole.http.state != HTTP_REFUSED || (whole.http.status != 200 && whole.len == 0));
	answer(&pieces, data + 1, size - 1, 1 + data[0]);
	MUST(whole.http.state == pieces.http.state && whole.len == pieces.len);
	MUST(memcmp(whole.body, pieces.body, whole.len) == 0);
	MUST(whole.http.from_known == pieces.http.from_known && whole.http.frames == pieces.http.frames);
	MUST(whole.http.from[0] == pieces.http.from[0] && whole.http.from[1] == pieces.http.from[1]);
	MUST(whole.http.prefix == pieces.http.prefix);
	return 0;
}
