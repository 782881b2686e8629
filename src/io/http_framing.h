/* SPDX-License-Identifier: Apache-2.0 */
/*
 * http_framing.h: validates the boundaries of the HTTP/1.x requests on one connection, strictly as in RFC 9112.
 *
 * evhttp accepts many malformed requests. If a proxy assumed another end for one of them, the rest of it would be
 * served as a request that the proxy has never checked. So all input passes through here before evhttp parses it.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A zeroed struct is the state of a new connection. */
struct http_framing {
	int valid_requests;  /* the number of requests that are complete and valid */
	const char *problem; /* static text: why the next request is invalid; NULL = no problem so far */
	/*
	 * Set by the caller. The value of Content-Length is moved to hidden_length and overwritten with zeros, so that
	 * evhttp does not wait for the body. Scanning ends with the first request.
	 */
	bool hides_body;
	uint64_t hidden_length;

	/* Private: */
	enum {
		FRAMING_REQUEST_LINE,
		FRAMING_NAME,   /* of a header or trailer field */
		FRAMING_VALUE,  /* of a field other than Content-Length */
		FRAMING_LENGTH, /* the value of Content-Length */
		FRAMING_CHUNK_SIZE,
		FRAMING_CHUNK_SPACE, /* between the size and the semicolon of an extension */
		FRAMING_CHUNK_EXTENSION,
		FRAMING_DATA, /* of a body or a chunk */
		FRAMING_CHUNK_END,
	} state;
	enum {
		BODY_COUNTED, /* the request has Content-Length, or no body */
		BODY_CHUNKED,
		BODY_ENDED, /* the last chunk has arrived, so further fields are trailers */
	} body;
	char previous;      /* the last byte, other than data */
	char word[24];      /* the beginning of the current method or field name */
	size_t word_len;    /* bytes of the current word, or digits of the current number */
	uint64_t remaining; /* bytes of data */
};

/*
 * Validates the next len bytes of the connection. Does nothing once a problem has been found. Changes single bytes so
 * that evhttp ignores chunk extensions, which it would refuse, and trailers, which it would take for headers.
 */
void http_framing_scan(struct http_framing *framing, char *data, size_t len);
