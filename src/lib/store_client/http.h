/* SPDX-License-Identifier: Apache-2.0 */
/*
 * http.h: one HTTP/1.1 request to a worker or a store on a non-blocking socket. The body is delivered as it arrives.
 * Nothing is sent or received until the server has proved that it has the key of its pin.
 *
 * Every request must be idempotent: if an idle connection turns out to be closed, it is repeated on a new one.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/members.h"
#include "base/tls.h"
#include "codec/store.h"
#include "lib/handle/call.h"

enum http_state {
	HTTP_CLOSED,
	HTTP_SENDING, /* connecting, or sending the request */
	HTTP_HEADERS,
	HTTP_BODY,
	HTTP_REASON,  /* receiving the body of a refusal */
	HTTP_END,     /* the body is complete */
	HTTP_REFUSED, /* the status is not 2xx */
	HTTP_BROKEN,  /* the connection failed, or the response is not HTTP */
};

/* A worker or an instance of the store, as it has announced itself. */
struct http_endpoint {
	char address[STORE_ADDRESS_SIZE]; /* "IPV4:PORT" or "[IPV6]:PORT" */
	char pin[TLS_PIN_SIZE];
	char token[128]; /* "" = none */
};

struct http {
	struct zkq *handle;
	struct http_endpoint endpoint;
	int fd;
	struct tls *tls; /* NULL until the first http_work() on a new connection */
	enum http_state state;
	int status;
	char *request;
	size_t request_sent;
	const char *body;
	size_t body_size, body_sent;
	bool is_head;         /* the response has no body */
	bool may_repeat;      /* the connection is from the pool, and nothing has been received for this request */
	bool keep_alive;      /* the connection can serve another request after this response */
	bool wrong_key;       /* in HTTP_BROKEN: the server does not have the key of the pin */
	int socket_error;     /* in HTTP_BROKEN: the errno, or 0 */
	uint64_t transferred; /* bytes in both directions, without the handshake */
	char reason[320];     /* HTTP_REFUSED: the start of the body; HTTP_BROKEN: the cause. May be "". */
	char head[4096];      /* the status line and the headers; later, the line with the size of a chunk */
	size_t head_len;
	bool chunked;
	uint64_t left; /* bytes of the body or of the chunk */
	enum {
		CHUNK_SIZE,
		CHUNK_DATA,
		CHUNK_END, /* the line ending after the data */
		CHUNK_TRAILER,
	} chunk_part;
	/* The headers of the log server; see daemon/log_response.h. */
	bool from_known;
	uint64_t from[2]; /* the offsets at which the body starts; the second is that of standard error in frames */
	bool frames;      /* the body has both streams */
	bool incomplete;  /* the worker has dropped some of the output */
	unsigned prefix;  /* the length of the timestamp before each line; 0 = none */
};

struct http_message {
	const char *method, *path;
	const void *body; /* borrowed until the request ends */
	size_t body_size;
};

typedef void http_data_fn(void *context, const void *data, size_t size);

/*
 * Reads an endpoint from the members "pin", "token" and address_member of a record, which may be NULL. Returns false,
 * and leaves the address empty, if the record is invalid.
 */
bool http_read_endpoint(const json_t *record, const char *address_member, struct http_endpoint *endpoint);
/* Starts a request, with the pool of handle unless that is NULL. On failure, the state is HTTP_BROKEN. */
void http_start(struct http *http, struct zkq *handle, const struct http_endpoint *endpoint,
    const struct http_message *message);
/* Returns the events to poll for on http->fd, which can change, or 0 if the request has ended. */
short http_events(const struct http *http);
/* Sends or receives once without blocking, and passes bytes of the body to data. NULL stops before the body. */
void http_work(struct http *http, http_data_fn *data, void *context);
/* The part of http_work() that parses received bytes, of which there is at least one. */
void http_parse(struct http *http, const char *bytes, size_t size, http_data_fn *data, void *context);
/* Returns whether the request is in progress. */
bool http_open_now(const struct http *http);
/* Breaks off a request that is in progress. error is an errno such as ETIMEDOUT, or 0 for a closed connection. */
void http_fail(struct http *http, int error);
/* Records whether the server of a request with a handle has responded or was silent; see handle/silence.h. */
void http_note_source(const struct http *http, const char *source);
/* Aborts a request that is in progress. Does nothing otherwise, also for a zeroed struct. */
void http_close(struct http *http);
