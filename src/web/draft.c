/* SPDX-License-Identifier: Apache-2.0 */
/*
 * draft.c: queues the drafts, and runs each one in a thread.
 */
#include "config.h"

#include "web/draft.h"

#include <assert.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>
#include <utlist.h>

#include "core/util/alloc.h"
#include "core/util/json_scan.h"
#include "io/loop.h"
#include "io/thread_call.h"
#include "web/routes.h"
#include "web/settings.h"

#define SMALL_BODY_MAX 4096          /* holds an ordinary task or selector */
#define QUEUED_BYTES_MAX (256 << 20) /* of the bodies that wait for a thread */
#define CPU_MAX_S 20                 /* enough to compress the files of thousands of tasks */
#define MEMORY_DIVISOR 4 /* libzkq needs several times the memory of a request, and would refuse a larger one */
#define STACK_BYTES (2 << 20)

static struct draft *drafts; /* the oldest first */
static int finished_pipe[2]; /* carries the addresses of finished drafts to the event loop */

/* ---- in the thread ---- */

bool
draft_fail(struct draft *draft, const char *code, const char *format, ...)
{
	va_list list;

	assert(!draft->error_code);
	draft->error_code = code;
	va_start(list, format);
	draft->error_message = xvasprintf(format, list);
	va_end(list);
	return false;
}

bool
draft_check_json(struct draft *draft, const char *text, size_t len)
{
	return json_scan_memory(text, len) <= settings.max_expanded / 2 ||
	    draft_fail(draft, "TooLarge",
		"the request has too many values for zkq-web; split it, or raise the server's --max-body");
}

bool
draft_charge(struct draft *draft, size_t bytes)
{
	const size_t most = settings.max_expanded / MEMORY_DIVISOR;
	struct timespec used;

	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
	draft->bytes += bytes;
	if (draft->bytes > most)
		return draft_fail(draft, "TooLarge",
		    "the query and the files add more than %zu MiB to the tasks; split the request", most >> 20);
	if (used.tv_sec >= CPU_MAX_S)
		return draft_fail(draft, "TooLarge",
		    "checking and packing the tasks takes more than %d s; split the request", CPU_MAX_S);
	return !draft->abandoned || draft_fail(draft, "Cancelled", "the client has disconnected");
}

static void
report_finished(struct draft *draft)
{
	while (write(finished_pipe[1], &draft, sizeof draft) != (ssize_t)sizeof draft)
		;
}

static void *
run_thread(void *context)
{
	struct draft *draft = context;

	if (!draft->build(draft)) {
		assert(draft->error_code);
		json_decref(draft->request);
		draft->request = NULL;
	}
	report_finished(draft);
	return NULL;
}

/* ---- in the event loop ---- */

/* A client can open several sessions, so large drafts take turns by owner, which limits their memory. */
static bool
take_turns(const struct draft *one, const struct draft *other)
{
	const bool is_small = one->body_len <= SMALL_BODY_MAX;

	if (is_small != (other->body_len <= SMALL_BODY_MAX))
		return false;
	return is_small ? one->session == other->session
			: strcmp(session_owner(one->session), session_owner(other->session)) == 0;
}

/* Starts the oldest of the drafts that take turns with peer, unless it is running. */
static void
start_next(const struct draft *peer)
{
	struct draft *draft = drafts;

	while (draft && !take_turns(draft, peer))
		draft = draft->next;
	if (!draft || draft->started)
		return;
	draft->started = true;
	if (thread_start(run_thread, draft, STACK_BYTES))
		return;
	draft_fail(draft, "Overloaded", "the server cannot start a thread; try again later");
	report_finished(draft);
}

static void
free_draft(struct draft *draft)
{
	DL_DELETE(drafts, draft);
	start_next(draft);
	session_release(draft->session, 0);
	json_decref(draft->parameters);
	json_decref(draft->request);
	json_decref(draft->warnings);
	free(draft->body);
	free(draft->idempotency_key);
	free(draft->error_message);
	free(draft);
}

static void
on_exchange_ended(struct exchange *exchange)
{
	struct draft *draft = exchange->state;

	exchange->state = NULL;
	draft->exchange = NULL;
	draft->abandoned = true;
	if (!draft->started)
		free_draft(draft);
}

static void
continue_exchange(struct exchange *exchange, struct draft *draft)
{
	exchange->state = NULL;
	exchange->on_free = NULL;
	exchange->warnings = json_incref(draft->warnings);
	if (draft->error_code)
		exchange_fail(exchange, draft->error_code, "%s", draft->error_message);
	else
		draft->on_done(exchange, draft->method, json_incref(draft->request), draft->next_step);
}

static void
on_finished(void *context, int fd)
{
	struct draft *draft;

	(void)context;
	if (read(fd, &draft, sizeof draft) != (ssize_t)sizeof draft)
		return;
	if (draft->exchange)
		continue_exchange(draft->exchange, draft);
	free_draft(draft);
}

bool
drafts_open(void)
{
	return pipe2(finished_pipe, O_CLOEXEC) == 0 &&
	    loop_readable(settings.base, finished_pipe[0], on_finished, NULL) == 0;
}

void
draft_start(struct exchange *exchange, draft_build_fn *build, draft_done_fn *on_done, exchange_step_fn *next_step)
{
	size_t queued = 0;
	struct draft *draft;

	assert(!exchange->state && !exchange->warnings);
	DL_FOREACH (drafts, draft)
		queued += draft->body_len;
	if (queued > QUEUED_BYTES_MAX && exchange->body_len > settings.max_body) {
		exchange_fail(exchange, "Overloaded", "too many archives are being submitted; try again later");
		return;
	}
	draft = xcalloc(1, sizeof *draft);
	draft->body = exchange->body;
	draft->body_len = exchange->body_len;
	exchange->body = NULL;
	draft->parameters = json_deep_copy(exchange->parameters);
	draft->idempotency_key = xstrdup(http_request_header(exchange->http, "Idempotency-Key"));
	draft->route = exchange->route;
	draft->method = exchange->route->method;
	draft->warnings = json_array();
	draft->exchange = exchange;
	draft->session = session_retain(exchange->session);
	draft->build = build;
	draft->on_done = on_done;
	draft->next_step = next_step;
	exchange->state = draft;
	exchange->on_free = on_exchange_ended;
	DL_APPEND(drafts, draft);
	start_next(draft);
}
