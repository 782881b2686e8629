/* SPDX-License-Identifier: Apache-2.0 */
/*
 * requests.c: sends, paces and repeats the ZooKeeper requests of calls.
 *
 * handle->outstanding has all requests without a reply, in the order in which they were made. One whose call has
 * discarded it stays there only if it has been sent, so every unsent request has a call.
 */
#include "config.h"

#include "lib/handle/requests.h"

#include <assert.h>
#include <stdlib.h>
#include <utlist.h>

#include "codec/wire.h"
#include "core/util/alloc.h"
#include "lib/handle/cache.h"
#include "lib/handle/error.h"
#include "lib/handle/handle.h"
#include "zk/request.h"

/* The delay before requests that were held back by the rate limit (the budget in cache.h) are considered again. */
#define PACE_DELAY_MS 10
/*
 * Requests of one rate-limited call that may be outstanding. All calls share one send queue, so this bounds the delay
 * of other calls.
 */
#define PACED_REQUESTS_MAX 16
/* In call->plan, marks a read whose arg points to the reply to fill in. */
#define TAG_VALUE UINT32_MAX

/* A request belongs to the handle, because its reply may arrive after its call has ended. */
struct outstanding {
	struct outstanding *prev, *next;
	struct zkq *handle;
	struct zkq_call *call;          /* NULL = discarded */
	const struct zk_request *typed; /* borrowed from call_read(), or NULL */
	reply_fn *on_reply;
	struct raw_request *raw; /* owned, or NULL */
	raw_reply_fn *on_raw_reply;
	void *context;
	uint64_t arg;
	bool sent, repeated;
	bool cacheable; /* the request was sent in the form that cache_prepare() gave it */
};

static void
release(struct outstanding *request)
{
	DL_DELETE(request->handle->outstanding, request);
	free(request->raw);
	free(request);
}

static bool
is_write(const struct outstanding *request)
{
	assert(!request->raw != !request->typed);
	return (request->raw ? request->raw->kind : request->typed->kind) == REQ_MULTI;
}

static bool
has_later_write(const struct outstanding *request)
{
	for (const struct outstanding *later = request->next; later; later = later->next)
		if (later->call == request->call && is_write(later))
			return true;
	return false;
}

/* Returns whether the reply is to be delivered. If not, the request has been freed or will be sent again. */
static bool
accept_reply(struct outstanding *request, enum rc rc, bool may_repeat)
{
	struct zkq_call *call = request->call;

	assert(request->sent && (!call || call->outstanding > 0));
	request->handle->answered |= rc != RC_NOTSENT && rc != RC_UNKNOWN;
	if (!call) {
		release(request);
		return false;
	}

	if (rc == RC_NOTSENT || (rc == RC_UNKNOWN && may_repeat)) {
		request->sent = false;
		request->repeated |= rc == RC_UNKNOWN;
		request->handle->resend_ms = link_now_ms() + RESEND_DELAY_MS;
		return false;
	}

	if (is_write(request))
		call->writes = rc == RC_UNKNOWN || has_later_write(request) ? WRITES_PENDING : WRITES_ANSWERED;
	if (!call->polling)
		call_progress(call);
	if (--call->outstanding <= call->wake_outstanding)
		call_wake(call);
	return true;
}

static void
on_raw_reply(void *context, const struct raw_reply *reply)
{
	struct outstanding *request = context;

	if (!accept_reply(request, reply->rc, true))
		return;
	request->on_raw_reply(request->context, request->arg, request->raw, reply, request->repeated);
	release(request);
}

/* Decodes a reply as the request wants it, and passes it on. */
static void
deliver_raw(struct zkq *handle, const struct zk_request *request, const struct cached_reply *cached, reply_fn *on_reply,
    void *context)
{
	struct arena arena = { 0 };
	struct wire_pending pending;
	struct zk_reply reply;

	wire_pending_init(&pending, request, link_now_ms());
	wire_reply(&arena, handle->root, &pending, &cached->raw, link_now_ms(), &reply);
	reply.unprotected = cached->unprotected;
	on_reply(context, &reply);
	wire_pending_free(&pending);
	arena_free(&arena);
}

void
requests_on_reply(struct zkq *handle, const struct zk_reply *reply)
{
	struct outstanding *request = (struct outstanding *)(uintptr_t)reply->arg;
	struct zk_reply own = *reply;

	assert(request->handle == handle);
	if (request->cacheable)
		cache_store(handle, reply);
	if (!accept_reply(request, reply->rc, reply->kind != REQ_MULTI))
		return;

	own.tag = request->typed->tag;
	own.arg = request->typed->arg;
	/* The cache may have changed the kind of the request or of its record, but never those of a listing. */
	if (request->cacheable && request->typed->kind != REQ_LIST)
		deliver_raw(handle, request->typed, &(struct cached_reply){ *reply->raw, reply->unprotected },
		    request->on_reply, request->context);
	else
		request->on_reply(request->context, &own);
	release(request);
}

static void
transmit(struct outstanding *request)
{
	struct zkq_call *call = request->call;

	assert(call && !request->sent && request->handle->connected);
	if (call->source == READ_PACED && !budget_available(request->handle)) {
		request->handle->resend_ms = link_now_ms() + PACE_DELAY_MS;
		return;
	}

	if (call->source == READ_PACED)
		budget_charge(request->handle, request->raw ? NODE_FOREIGN : request->typed->node.kind);
	request->sent = true;
	if (is_write(request))
		call->writes = WRITES_PENDING;
	if (request->raw) {
		link_raw(request->handle->link, request->raw, on_raw_reply, request);
		return;
	}

	struct zk_request typed = *request->typed;
	struct zk_request prepared = typed;
	if (call->source != READ_DIRECT && typed.kind != REQ_SYNC && typed.kind != REQ_MULTI) {
		request->cacheable = cache_prepare(request->handle, &prepared);
		if (request->cacheable)
			typed = prepared;
		else
			call->watch_fired = true; /* without a watch, only another round notices a change */
	}

	/* Definitions and results never change, so their watches would only use memory in the server. */
	if (call->sets_watches && typed.kind != REQ_SYNC)
		typed.watch =
		    typed.node.kind != NODE_TASK && typed.node.kind != NODE_BATCH && typed.node.kind != NODE_RESULT;
	typed.tag = TAG_CALL;
	typed.arg = (uintptr_t)request;
	link_request(request->handle->link, &typed);
}

void
requests_resend(struct zkq *handle)
{
	handle->resend_ms = NEVER;
	for (struct outstanding *request = handle->outstanding; request && handle->connected; request = request->next) {
		if (request->sent)
			continue;
		/* Once a request has to wait for the budget, later ones must not overtake it. */
		if (request->call->source == READ_PACED && handle->resend_ms != NEVER)
			continue;
		transmit(request);
	}
}

static void
enqueue(struct zkq_call *call, struct outstanding description)
{
	struct zkq *handle = call->handle;
	struct outstanding *request = xcalloc(1, sizeof *request);

	*request = description;
	request->handle = handle;
	request->call = call;
	call->outstanding++;
	DL_APPEND(handle->outstanding, request);
	/* A cancelled call must not start another write, and new requests must not overtake those to be repeated. */
	if (handle->connected && handle->resend_ms == NEVER && !call->cancelled)
		transmit(request);
}

void
call_send(struct zkq_call *call, const struct raw_request *request, raw_reply_fn *on_reply, void *context, uint64_t arg)
{
	if (!request_bytes(request)) {
		on_reply(context, arg, request, &(struct raw_reply){ .rc = RC_INVALID, .failed_op = -1 }, false);
		return;
	}
	enqueue(call,
	    (struct outstanding){
		.raw = request_copy(request), .on_raw_reply = on_reply, .context = context, .arg = arg });
}

void
call_discard(struct zkq_call *call)
{
	struct outstanding *request, *next;

	for (request = call->handle->outstanding; request && call->outstanding; request = next) {
		next = request->next;
		if (request->call != call)
			continue;
		call->outstanding--;
		request->call = NULL;
		if (!request->sent)
			release(request);
	}
	plan_reset(&call->plan);
}

int
call_drain(struct zkq_call *call, int most)
{
	int error = ZKQ_OK;

	assert(most >= 0 && !call->draining);
	call->wake_outstanding = most;
	call->draining = true;
	while (error == ZKQ_OK && call->outstanding > most)
		error = call_wait(call, NEVER);
	call->draining = false;
	if (error != ZKQ_OK)
		call_discard(call);
	return error;
}

/* Like cache_lookup(), for the cache as this call may use it. */
static bool
find_cached(struct zkq_call *call, const struct zk_request *request, struct arena *arena, struct cached_reply *cached)
{
	if (call->source == READ_DIRECT)
		return false;
	/* cluster.watch needs no sync: if its server lags, the changes arrive later as watch events. */
	if (call->watched && request->kind == REQ_SYNC) {
		*cached = (struct cached_reply){ 0 };
		return true;
	}
	return cache_lookup(call->handle, request, arena, cached);
}

/* Answers a request from the cache if possible, and otherwise sends it. */
static int
issue(struct zkq_call *call, const struct zk_request *request, reply_fn *on_reply, void *context)
{
	const int most = call->source == READ_PACED ? PACED_REQUESTS_MAX : REQUESTS_MAX;
	struct cached_reply cached;
	struct arena arena = { 0 };

	/*
	 * Methods rely on the order of replies, so wait for the outstanding ones before answering from the cache. The
	 * entry may be gone by then.
	 */
	if (call->outstanding && find_cached(call, request, NULL, &cached)) {
		const int error = call_drain(call, 0);

		if (error != ZKQ_OK)
			return error;
	}

	call->unsent--;
	if (call->outstanding || !find_cached(call, request, &arena, &cached)) {
		enqueue(call, (struct outstanding){ .typed = request, .on_reply = on_reply, .context = context });
		if (call->outstanding < most)
			return ZKQ_OK;
		return call_drain(call, most / 2);
	}

	call->listeners++;
	deliver_raw(call->handle, request, &cached, on_reply, context);
	call->listeners--;
	arena_free(&arena);
	if (!call->polling)
		call_progress(call);
	return call_yield(call);
}

/* Copies a reply into the arena of the call, to the place that new_value() has reserved. */
static void
on_value(void *context, const struct zk_reply *reply)
{
	struct zkq_call *call = context;
	struct zk_reply *value = (struct zk_reply *)(uintptr_t)reply->arg;
	const struct wire_pending pending = {
		.kind = REQ_GET, .record_kind = value->record.kind, .node = value->node, .sent_ms = reply->sent_ms
	};
	struct node *children = arena_alloc(&call->arena, (size_t)reply->child_count * sizeof *children);

	assert(value->rc == RC_NOTSENT);
	if (reply->kind == REQ_GET)
		wire_reply(&call->arena, call->handle->root, &pending, reply->raw, link_now_ms(), value);
	else
		*value = *reply;

	/* Names are not parsed again, because the link has marked the forged claims among them. */
	for (int i = 0; i < reply->child_count; i++) {
		children[i] = reply->children[i];
		children[i].text = arena_string(&call->arena, children[i].text);
	}

	value->node = pending.node;
	value->children = children;
	value->only_queue = arena_string(&call->arena, reply->only_queue);
	value->unprotected = reply->unprotected;
	value->raw = NULL;
}

static struct zk_reply *
new_value(struct zkq_call *call, struct node node)
{
	struct zk_reply *value = arena_alloc(&call->arena, sizeof *value);

	value->rc = RC_NOTSENT;
	value->node = node;
	value->node.text = arena_string(&call->arena, node.text);
	return value;
}

const struct zk_reply *
call_get(struct zkq_call *call, struct node node, enum record_kind kind)
{
	struct zk_reply *value = new_value(call, node);

	/* The link would decode the record into its own memory, so that is left to on_value(). */
	value->record.kind = kind;
	plan_get(&call->plan, TAG_VALUE, (uintptr_t)value, node, REC_BYTES, false);
	return value;
}

const struct zk_reply *
call_list(struct zkq_call *call, struct node node)
{
	const struct zk_reply *value = new_value(call, node);

	plan_list(&call->plan, TAG_VALUE, (uintptr_t)value, node, false);
	return value;
}

const struct zk_reply *
call_exists(struct zkq_call *call, struct node node)
{
	const struct zk_reply *value = new_value(call, node);

	plan_exists(&call->plan, TAG_VALUE, (uintptr_t)value, node, false);
	return value;
}

int
call_read(struct zkq_call *call, reply_fn *on_reply, void *context)
{
	int error = ZKQ_OK;

	assert(on_reply && call->state == CALL_RUNNING);
	while (error == ZKQ_OK && call->plan.count) {
		struct plan round = call->plan;

		call->plan = (struct plan){ 0 };
		call->unsent = 0;
		for (int i = 0; i < round.count; i++)
			call->unsent += round.effects[i].kind == FX_REQUEST;
		for (int i = 0; error == ZKQ_OK && i < round.count; i++) {
			const struct zk_request *request = &round.effects[i].request;

			if (round.effects[i].kind != FX_REQUEST)
				continue;
			if (request->tag == TAG_VALUE)
				error = issue(call, request, on_value, call);
			else
				error = issue(call, request, on_reply, context);
		}
		if (error == ZKQ_OK)
			error = call_drain(call, 0);
		else
			call_discard(call);
		plan_free(&round);
	}
	return error;
}

static void
keep_result(void *context, const struct zk_reply *reply)
{
	*(enum rc *)context = reply->rc;
}

int
call_result(struct zkq_call *call, enum rc *rc)
{
	*rc = RC_NOTSENT;
	return call_read(call, keep_result, rc);
}

int
call_await(struct zkq_call *call)
{
	enum rc ignored;

	return call_result(call, &ignored);
}

int
call_await_writable(struct zkq_call *call)
{
	int error = ZKQ_OK;

	if (call->writes == WRITES_PENDING)
		error = call_sleep(call, RESEND_DELAY_MS);
	while (error == ZKQ_OK && !call->handle->connected)
		error = call_wait(call, NEVER);
	if (error != ZKQ_OK)
		return error;
	return call_check(call);
}

int
call_await_optional(struct zkq_call *call, const struct zk_reply *reply)
{
	const int error = call_await(call);

	if (error != ZKQ_OK || reply->rc == RC_NONODE)
		return error;
	return error_of_rc(reply->rc);
}

int
call_await_tree(struct zkq_call *call, const struct zk_reply *reply)
{
	const int error = call_await(call);

	if (error != ZKQ_OK || reply->rc == RC_OK)
		return error;
	return reply->rc == RC_NOAUTH ? ZKQ_ENOAUTH : ZKQ_ENOTREE;
}

const struct zk_reply **
call_get_children(struct zkq_call *call, const struct zk_reply *listing, enum node_kind child, enum record_kind kind)
{
	const struct zk_reply **replies =
	    arena_alloc(&call->arena, ((size_t)listing->child_count + 1) * sizeof *replies);
	int count = 0;

	assert(listing->rc != RC_OK || listing->kind == REQ_LIST);
	EACH_CHILD (node, listing, child)
		replies[count++] = call_get(call, *node, kind);
	return replies;
}

bool
has_record(const struct zk_reply *reply)
{
	return reply->rc == RC_OK && !reply->bad;
}

void
requests_free(struct zkq *handle)
{
	assert(!handle->running);
	while (handle->outstanding)
		release(handle->outstanding);
}
