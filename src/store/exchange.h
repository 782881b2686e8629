/* SPDX-License-Identifier: Apache-2.0 */
/*
 * exchange.h: an authenticated request and its response. Runs the blocking steps on a pool of threads, and limits the
 * memory of all transfers together.
 *
 * A handler is a chain of steps on the thread of the event loop. Each step ends with exactly one call of a function
 * below, and must not use the exchange afterwards. If the client disconnects, the remaining steps are skipped.
 */
#pragma once

#include "io/http.h"
#include "store/backend.h"
#include "store/session.h"

#define EXCHANGE_CHUNKED UINT64_MAX

struct exchange {
	struct http_request *request; /* for reading the request and adding headers; not for use on a thread */
	struct store_grant grant;
	char name[OBJECT_NAME_SIZE];  /* for the handler's use */
	void *state;                  /* for the handler's use; released with free() */
	void (*release)(void *state); /* replaces that free() unless it is NULL */
	size_t state_bytes;           /* the memory that state may grow to during exchange_send() */
	enum backend_status status;   /* the result of the last work */
	char *data;                   /* see exchange_receive() and exchange_send() */
	size_t len;
	bool created; /* set by work that has stored data as a new object, which counts toward the queue's limit */
};

typedef void exchange_step_fn(struct exchange *exchange);
/* Runs on a thread, and must not log. BACKEND_FULL and BACKEND_FAILED end the exchange with 507, 502 or 429. */
typedef enum backend_status exchange_work_fn(struct exchange *exchange);

/* Starts the threads. Returns false with errno on failure. */
bool exchanges_start(struct event_base *base);
/* Takes over a request from the HTTP server. The caller continues as the first step. */
struct exchange *exchange_new(struct http_request *request);

/* Replies with one line of text, to which a newline is added, and ends the exchange. */
void exchange_reply(struct exchange *exchange, int code, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Calls work, and then next. */
void exchange_run(struct exchange *exchange, exchange_work_fn *work, exchange_step_fn *next);
/* Reads the body of the request, at most one piece, into data and len, and then acts like exchange_run(). */
void exchange_receive(struct exchange *exchange, exchange_work_fn *work, exchange_step_fn *next);
/*
 * Replies with status 200 and size bytes. Each call of fill must write the next bytes to data: len of them, or fewer
 * but at least one if it lowers len. Any result other than BACKEND_OK ends the response with an error. If size is
 * EXCHANGE_CHUNKED, fill ends the response by setting len to 0.
 */
void exchange_send(struct exchange *exchange, const char *type, uint64_t size, exchange_work_fn *fill);
