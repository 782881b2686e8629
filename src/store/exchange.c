/* SPDX-License-Identifier: Apache-2.0 */
/*
 * exchange.c: the life of a request. An exchange may wait in one of two queues: for memory, or for a thread.
 */
#include "config.h"

#include "store/exchange.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

#include "codec/input.h"
#include "core/util/alloc.h"
#include "core/util/utf8.h"
#include "io/clock.h"
#include "io/share.h"
#include "io/thread_call.h"
#include "io/timer.h"
#include "store/health.h"
#include "store/sweep.h"
#include "store/usage.h"

#define THREADS 16 /* they mostly wait for the disk or the bucket */
/* The buffers of all transfers. One queue's share holds five full pieces, and leaves room for small files. */
#define MEMORY_MAX (60 << 20)
#define MEMORY_WAIT_MS 8000 /* then the client is asked to try again, well before it would assume a stall */

enum phase {
	PHASE_NETWORK, /* in a step, or waiting for the client */
	PHASE_NEEDS_MEMORY,
	PHASE_NEEDS_THREAD,
	PHASE_WORKING, /* a thread uses the exchange, so it must outlive its connection */
};

struct transfer {
	struct exchange exchange; /* must be first; its request is NULL once the client is gone */
	enum phase phase;
	exchange_work_fn *work;
	exchange_step_fn *next_step;
	void (*on_memory)(void *transfer);
	size_t memory; /* the bytes that it needs in PHASE_NEEDS_MEMORY, and has afterwards */
	int64_t memory_deadline_ms;
	const char *type;               /* of exchange_send() */
	uint64_t size, sent;            /* of exchange_send() */
	char error[BACKEND_ERROR_SIZE]; /* of the work */
	int error_code;                 /* the HTTP status for that */
	bool charged;                   /* the body counts against the queue's limit */
	struct transfer *prev, *next;
};

static struct thread {
	struct thread_call *call;
	struct transfer *transfer; /* NULL = idle */
} threads[THREADS];

static struct transfer *transfers; /* oldest first; the limit on connections keeps this list short */
static struct timer *memory_timer;

static void on_gone(void *context);
static void send_next(void *context);

static const struct http_stream_callbacks callbacks = { .ready = send_next, .gone = on_gone };

struct exchange *
exchange_new(struct http_request *request)
{
	struct transfer *transfer = xcalloc(1, sizeof *transfer);

	transfer->exchange.request = request;
	DL_APPEND(transfers, transfer);
	http_defer(request, &callbacks, transfer);
	return &transfer->exchange;
}

static void
free_transfer(struct transfer *transfer)
{
	if (transfer->charged && !transfer->exchange.created)
		usage_add(transfer->exchange.grant.space, -sweep_cost(transfer->exchange.len));
	if (transfer->memory > 0)
		timer_set(memory_timer, 0);
	DL_DELETE(transfers, transfer);
	free(transfer->exchange.data);
	(transfer->exchange.release ? transfer->exchange.release : free)(transfer->exchange.state);
	free(transfer);
}

static void
on_gone(void *context)
{
	struct transfer *transfer = context;

	transfer->exchange.request = NULL;
	if (transfer->phase != PHASE_WORKING)
		free_transfer(transfer);
}

void
exchange_reply(struct exchange *exchange, int code, const char *format, ...)
{
	struct transfer *transfer = (struct transfer *)exchange;
	va_list list;

	if (transfer->sent > 0) {
		http_stream_abort(exchange->request);
		return;
	}
	va_start(list, format);
	char *message = xvasprintf(format, list), *line = xasprintf("%s\n", message);
	va_end(list);
	if (http_is_head(exchange->request) && utf8_printable(message))
		http_header(exchange->request, "Zkq-Reason", message);
	http_reply(exchange->request, code, line);
	free(message);
	free(line);
	free_transfer(transfer);
}

/* ---- threads ---- */

static void
assign_threads(void)
{
	for (struct thread *thread = threads; thread < threads + THREADS; thread++) {
		if (thread->transfer)
			continue;
		DL_SEARCH_SCALAR(transfers, thread->transfer, phase, PHASE_NEEDS_THREAD);
		if (!thread->transfer)
			return;
		thread->transfer->phase = PHASE_WORKING;
		thread_call_send(thread->call);
	}
}

static void
run_work(void *context)
{
	struct transfer *transfer = ((struct thread *)context)->transfer;

	transfer->exchange.status = transfer->work(&transfer->exchange);
	snprintf(transfer->error, sizeof transfer->error, "%s", backend_error());
	transfer->error_code = transfer->exchange.status == BACKEND_FULL ? 507 : backend_throttled ? 429 : 502;
}

static void
on_work_done(void *context)
{
	struct thread *thread = context;
	struct transfer *transfer = thread->transfer;
	struct exchange *exchange = &transfer->exchange;
	const bool failed = exchange->status == BACKEND_FULL || exchange->status == BACKEND_FAILED;

	thread->transfer = NULL;
	transfer->phase = PHASE_NETWORK;
	if (failed)
		health_report_failure(transfer->error);
	if (!exchange->request)
		free_transfer(transfer);
	else if (failed)
		exchange_reply(exchange, transfer->error_code, "%s", transfer->error);
	else
		transfer->next_step(exchange);
	assign_threads();
}

void
exchange_run(struct exchange *exchange, exchange_work_fn *work, exchange_step_fn *next)
{
	struct transfer *transfer = (struct transfer *)exchange;

	assert(transfer->phase == PHASE_NETWORK);
	transfer->work = work;
	transfer->next_step = next;
	transfer->phase = PHASE_NEEDS_THREAD;
	assign_threads();
}

/* ---- memory ---- */

static bool
has_memory_for(const struct transfer *wanting)
{
	const char *queue = wanting->exchange.grant.queue;
	int unused = MEMORY_MAX - (int)wanting->memory, owned = 0;
	const struct transfer *transfer;

	DL_FOREACH (transfers, transfer) {
		if (transfer->phase == PHASE_NEEDS_MEMORY)
			continue;
		unused -= (int)transfer->memory;
		if (strcmp(transfer->exchange.grant.queue, queue) == 0)
			owned += (int)transfer->memory;
	}
	return unused >= 0 && (owned == 0 || share_has_room(queue, owned + (int)wanting->memory, unused));
}

static void
assign_memory(void *context)
{
	const int64_t now_ms = clock_boot_ms();
	int64_t wait_ms = INT64_MAX;
	struct transfer *transfer, *next;

	(void)context;
	DL_FOREACH_SAFE (transfers, transfer, next) {
		if (transfer->phase != PHASE_NEEDS_MEMORY)
			continue;
		if (has_memory_for(transfer)) {
			transfer->phase = PHASE_NETWORK;
			transfer->on_memory(transfer);
		} else if (now_ms >= transfer->memory_deadline_ms) {
			transfer->phase = PHASE_NETWORK;
			transfer->memory = 0;
			exchange_reply(&transfer->exchange, 429, "too many transfers are in progress; try again");
		} else {
			wait_ms = MIN(wait_ms, transfer->memory_deadline_ms - now_ms);
		}
	}
	if (wait_ms < INT64_MAX)
		timer_set(memory_timer, wait_ms);
}

/* Waits until bytes are available, and calls on_memory. */
static void
reserve_memory(struct transfer *transfer, size_t bytes, void (*on_memory)(void *transfer))
{
	assert(transfer->phase == PHASE_NETWORK && !transfer->exchange.data);
	transfer->phase = PHASE_NEEDS_MEMORY;
	transfer->memory = bytes;
	transfer->on_memory = on_memory;
	transfer->memory_deadline_ms = clock_boot_ms() + MEMORY_WAIT_MS;
	timer_set(memory_timer, 0);
}

bool
exchanges_start(struct event_base *base)
{
	memory_timer = timer_new(base, assign_memory, NULL);
	for (struct thread *thread = threads; thread < threads + THREADS; thread++) {
		thread->call = thread_call_new(base, run_work, on_work_done, thread);
		if (!thread->call)
			return false;
	}
	return true;
}

/* ---- uploads ---- */

/* Returns false after ending the exchange. */
static bool
require_room(struct exchange *exchange)
{
	if (usage_has_room(&exchange->grant, exchange->len))
		return true;
	exchange_reply(exchange, 507, LIMIT_MESSAGE, exchange->grant.queue,
	    (long long)exchange->grant.stored_max >> 20);
	return false;
}

static void
on_body_received(void *context, enum http_body_status status)
{
	struct transfer *transfer = context;

	assert(status == HTTP_BODY_COMPLETE); /* its length was known */
	transfer->exchange.data = http_take_body(transfer->exchange.request, &transfer->exchange.len);
	health_counters.received_bytes += transfer->exchange.len;
	/* Other uploads may have taken the room while this one was arriving. */
	if (!require_room(&transfer->exchange))
		return;
	usage_add(transfer->exchange.grant.space, sweep_cost(transfer->exchange.len));
	transfer->charged = true;
	exchange_run(&transfer->exchange, transfer->work, transfer->next_step);
}

static void
receive_body(void *context)
{
	struct transfer *transfer = context;

	http_receive(transfer->exchange.request, transfer->exchange.len, on_body_received);
}

void
exchange_receive(struct exchange *exchange, exchange_work_fn *work, exchange_step_fn *next)
{
	struct transfer *transfer = (struct transfer *)exchange;
	const uint64_t len = http_body_length(exchange->request);

	if (len == HTTP_LENGTH_UNKNOWN) {
		exchange_reply(exchange, 400, "this server needs a Content-Length header instead of a chunked body");
		return;
	}
	if (len > PIECE_MAX) {
		exchange_reply(exchange, 413, "the body exceeds %d MiB; send the file in pieces", PIECE_MAX >> 20);
		return;
	}
	transfer->work = work;
	transfer->next_step = next;
	exchange->len = len;
	if (require_room(exchange))
		reserve_memory(transfer, exchange->len, receive_body);
}

/* ---- downloads ---- */

/* Returns false if that has ended the exchange. */
static bool
begin_response(struct transfer *transfer)
{
	char length[24];

	snprintf(length, sizeof length, "%" PRIu64, transfer->size);
	if (transfer->size != EXCHANGE_CHUNKED)
		http_header(transfer->exchange.request, "Content-Length", length);
	if (http_stream(transfer->exchange.request, 200, transfer->type, &callbacks, transfer))
		return true;
	free_transfer(transfer);
	return false;
}

static void
end_response(struct transfer *transfer)
{
	if (transfer->sent == 0 && !begin_response(transfer))
		return;
	http_stream_end(transfer->exchange.request);
	free_transfer(transfer);
}

/* The response begins only after the first read, so that most failures get a status and a message. */
static void
on_filled(struct exchange *exchange)
{
	struct transfer *transfer = (struct transfer *)exchange;

	if (exchange->status != BACKEND_OK) {
		exchange_reply(exchange, 404, "the file is not in the store");
	} else if (exchange->len == 0) {
		assert(transfer->size == EXCHANGE_CHUNKED);
		end_response(transfer);
	} else if (transfer->sent > 0 || begin_response(transfer)) {
		assert(exchange->len <= transfer->size - transfer->sent);
		transfer->sent += exchange->len;
		health_counters.sent_bytes += exchange->len;
		http_stream_send(exchange->request, exchange->data, exchange->len);
	}
}

static void
send_next(void *context)
{
	struct transfer *transfer = context;

	if (transfer->phase != PHASE_NETWORK) /* an empty buffer may be reported more than once */
		return;
	transfer->exchange.len = MIN(transfer->size - transfer->sent, backend.read_size);
	if (transfer->exchange.len > 0)
		exchange_run(&transfer->exchange, transfer->work, on_filled);
	else
		end_response(transfer);
}

static void
send_first(void *context)
{
	struct transfer *transfer = context;

	transfer->exchange.data = xmalloc(transfer->exchange.len);
	send_next(transfer);
}

void
exchange_send(struct exchange *exchange, const char *type, uint64_t size, exchange_work_fn *fill)
{
	struct transfer *transfer = (struct transfer *)exchange;

	transfer->type = type;
	transfer->size = size;
	transfer->work = fill;
	exchange->len = MIN(size, backend.read_size);
	/* The data counts twice, because the connection keeps a copy. */
	if (size > 0 && !http_is_head(exchange->request))
		reserve_memory(transfer, 2 * exchange->len + exchange->state_bytes, send_first);
	else
		end_response(transfer);
}
