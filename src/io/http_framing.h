/* SPDX-License-Identifier: Apache-2.0 */
/*
 * http_framing.h: validates the boundaries of one HTTP/1.x request, strictly as in RFC 9112, and decodes its body.
 *
 * evhttp accepts many malformed requests. If a proxy assumed another end for one of them, the rest of it would be
 * served as a request that the proxy has never checked. evhttp would also read a whole body before the request can be
 * authenticated. So each head passes through here before evhttp parses it, and evhttp never learns of a body.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A zeroed struct is the state before a request. */
struct http_framing {
	const char *problem; /* static text: why the request is invalid; NULL = no problem so far */
	enum {
		FRAMING_REQUEST_LINE,
		FRAMING_NAME,     /* of a header or trailer field */
		FRAMING_VALUE,    /* of a field other than the next two */
		FRAMING_LENGTH,   /* the value of Content-Length */
		FRAMING_ENCODING, /* the value of Transfer-Encoding */
		FRAMING_CHUNK_SIZE,
		FRAMING_CHUNK_SPACE, /* between the size and the semicolon of an extension */
		FRAMING_CHUNK_EXTENSION,
		FRAMING_DATA, /* of a body or a chunk */
		FRAMING_CHUNK_END,
		FRAMING_COMPLETE, /* further bytes belong to the next request */
	} state;
	enum {
		BODY_UNDECLARED,
		BODY_COUNTED, /* the request has Content-Length */
		BODY_CHUNKED,
	} body;
	bool head_complete;
	uint64_t remaining; /* in FRAMING_DATA: bytes of the body or the chunk */

	/* Private: */
	char previous;   /* the last byte, other than data */
	char word[24];   /* the beginning of the current method, field name or encoding */
	size_t word_len; /* bytes of the current word, or digits of the current number */
};

/*
 * Validates the next len bytes, as far as they belong to the head. Overwrites the values of Content-Length and
 * Transfer-Encoding, so that evhttp expects no body. From the first problem on, overwrites each byte with a line feed,
 * which ends the head for evhttp.
 */
void http_framing_scan_head(struct http_framing *framing, char *data, size_t len);
/*
 * Consumes the first of the len bytes that follow the head, and returns their number: in FRAMING_DATA as many as are
 * data, and otherwise one. Requires that len is not 0, and that the request is neither complete nor invalid.
 */
size_t http_framing_scan_body(struct http_framing *framing, const char *data, size_t len);
