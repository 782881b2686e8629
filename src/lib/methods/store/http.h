/* SPDX-License-Identifier: Apache-2.0 */
/*
 * http.h: one HTTP/1.1 request to a worker or a store on a non-blocking socket. The body is delivered as it arrives.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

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

enum http_framing {
	HTTP_UNTIL_CLOSE,
	HTTP_LENGTH,
	HTTP_CHUNKED
};

struct http {
	int fd;
	enum http_state state;
	int status;
	char *request;
	size_t request_sent;
	const char *body; /* the part of the request's body that has not been sent yet */
	size_t body_left;
	bool is_head;           /* the response has no body */
	struct tls_client *tls; /* NULL = none */
	uint64_t transferred;   /* bytes in both directions */
	char reason[320];       /* HTTP_REFUSED: the start of the body; HTTP_BROKEN: the cause. May be "". */
	char head[4096];        /* the status line and the headers; later, the line with the size of a chunk */
	size_t head_len;
	enum http_framing framing;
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
	const char *bearer;      /* may be NULL */
	const char *certificate; /* the SHA-256 of the server's; NULL = no TLS */
	const void *body;        /* borrowed until the request ends */
	size_t body_size;
};

typedef void http_data_fn(void *context, const void *data, size_t size);

/* Starts a request to "IPV4:PORT" or "[IPV6]:PORT". On failure, the state is HTTP_BROKEN. */
void http_start(struct http *http, const char *address, const struct http_message *message);
/* Like http_start(), for a GET request without TLS. */
void http_open(struct http *http, const char *address, const char *path, const char *bearer);
/* Returns the events to poll for, or 0 if the request has ended. */
short http_events(const struct http *http);
/* Sends or receives once without blocking, and passes bytes of the body to data. NULL stops before the body. */
void http_work(struct http *http, http_data_fn *data, void *context);
/* Returns whether the request is in progress. */
bool http_open_now(const struct http *http);
/* Aborts a request that is in progress. Does nothing otherwise, also for a zeroed struct. */
void http_close(struct http *http);
