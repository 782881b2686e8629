/* SPDX-License-Identifier: Apache-2.0 */
/*
 * draft.h: turns the body of an HTTP request into the request of a method.
 *
 * Parsing, compressing files and checking scripts can take seconds, so this happens in a thread, on copies of the
 * exchange's data. Each client has only one large and one small draft in progress, and cannot delay those of others.
 */
#pragma once

#include <stdatomic.h>

#include "web/exchange.h"

struct draft;

/* Runs in the thread. Sets draft->request, or returns false after draft_fail(). */
typedef bool draft_build_fn(struct draft *draft);
/* exchange_call(), or a function that prepares the exchange and then calls it. */
typedef void draft_done_fn(struct exchange *exchange, const char *method, json_t *request, exchange_step_fn *next_step);

/* The draft owns its members, except for method. */
struct draft {
	char *body; /* not NUL-terminated */
	size_t body_len;
	json_t *parameters;    /* as in struct exchange */
	char *idempotency_key; /* from the header; NULL = none */
	const char *method;    /* static, or borrowed from parameters */
	const struct route *route;
	json_t *request, *warnings;

	/* Private: */
	struct draft *prev, *next;
	struct exchange *exchange; /* NULL after it has ended; not for the thread */
	struct session *session;
	draft_build_fn *build;
	draft_done_fn *on_done;
	exchange_step_fn *next_step;
	bool started;
	atomic_bool abandoned;
	size_t bytes; /* the sum of draft_charge() */
	const char *error_code;
	char *error_message;
};

/* Must be called once, before draft_start(). Returns false on a system error. */
bool drafts_open(void);
/* A step of the exchange, which must have no state yet. Ends the exchange if build fails, or calls on_done. */
void draft_start(struct exchange *exchange, draft_build_fn *build, draft_done_fn *on_done, exchange_step_fn *next_step);

/* ---- for the thread ---- */

/* Records the error for exchange_fail(). code must be static. Returns false. */
bool draft_fail(struct draft *draft, const char *code, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Call this before parsing JSON that may be far larger than --max-body. Fails if it would take too much memory. */
bool draft_check_json(struct draft *draft, const char *text, size_t len);
/*
 * Counts bytes of memory that the request has gained. Call it for each task. Fails if the draft has taken too much
 * memory or CPU time, or if its client has gone.
 */
bool draft_charge(struct draft *draft, size_t bytes);
