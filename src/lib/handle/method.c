/* SPDX-License-Identifier: Apache-2.0 */
/*
 * method.c: validates the request, runs the method, and completes the reply.
 */
#include "config.h"

#include "lib/handle/method.h"

#include <assert.h>
#include <string.h>

#include "core/util/alloc.h"
#include "lib/handle/cache.h"
#include "lib/handle/connect.h"
#include "lib/handle/handle.h"

/* The longest wait for the names of the queues, which only improve an error message. */
#define HINT_TIMEOUT_MS 2000
/*
 * Calls that start this soon after the first use of the cache are not rate-limited, so that the first view loads fast.
 */
#define UNPACED_MS 2000

/* Returns the error to report: a queue also seems to be missing if the handle has no access key for it. */
static int
explain_missing_queue(struct zkq_call *call)
{
	const char *queue = get_string(call->request, "queue");
	struct nearest nearest = { .wanted = queue ? queue : "default" };

	call_set_timeout(call, HINT_TIMEOUT_MS);
	const struct zk_reply *queues = call_list(call, node_plain(NODE_QUEUES));
	call_await(call);
	EACH_CHILD (child, queues, NODE_QUEUE)
		nearest_consider(&nearest, child->queue);
	if (strcmp(nearest.name, nearest.wanted) == 0 && !call_sees_queue(call, nearest.wanted)) {
		error_put_missing_key(call->handle, call->error, nearest.wanted);
		return call_fail(call, ZKQ_ENOAUTH, "%s: not allowed", nearest.wanted);
	}
	error_put_suggestion(call->error, &nearest, "queue");
	return call_fail(call, ZKQ_ENOQUEUE, "%s: no such queue", nearest.wanted);
}

static void
make_error_reply(struct zkq_call *call, int error)
{
	json_t *object = error_object(call->handle, error);
	put_bool(object, "retry_safe", error_is_retry_safe(error) || call->reads);
	json_object_update(object, call->error);
	json_object_clear(call->reply);
	put_string(call->reply, "schema", "zkq.error/1");
	put_value(call->reply, "error", object);
}

static void
use_cache(struct zkq_call *call)
{
	struct zkq *handle = call->handle;

	if (handle->unpaced_until_ms == NEVER)
		handle->unpaced_until_ms = link_now_ms() + UNPACED_MS;
	cache_probe(handle);
	call->source = link_now_ms() >= handle->unpaced_until_ms ? READ_PACED : READ_CACHED;
}

/* Returns the error of a call that must not run at all. */
static int
admit(struct zkq_call *call)
{
	const struct method *method = call->method;

	if (call->handle->flags & ZKQ_READ_ONLY && !method->reads) {
		put_string(call->error, "code", "ReadOnly");
		return call_fail(call, ZKQ_ENOAUTH, "%s: not allowed with read-only access", method->name);
	}
	if (call->handle->flags & ZKQ_NO_LOCAL_FILES && method->local)
		return call_fail(call, ZKQ_ENOAUTH, "%s: not allowed without access to local files", method->name);
	if (call->failure)
		return call->failure;
	return params_validate(call, method->params);
}

static int
run_method(struct zkq_call *call)
{
	const struct method *method = call->method;
	int error = admit(call);
	if (error != ZKQ_OK)
		return error;

	const int64_t requested_ms = get_ms(call->request, "timeout_seconds", 0);
	const int64_t timeout_ms = requested_ms ? requested_ms : method->timeout_ms;
	/*
	 * Even a method without a timeout gives up if it cannot connect, unless the caller has set a timeout
	 * explicitly.
	 */
	call_set_timeout(call, requested_ms ? requested_ms : call->handle->timeout_ms);
	call->json_bytes = estimate_memory(call->request);
	call_check_memory(call);

	/* The method decides what to do about other errors, such as a refused tree. */
	if (call->failure)
		return call->failure;
	if (call->forward)
		return call->forward(call);
	if (!method->offline)
		error = call_connect(call);
	if (error != ZKQ_OK)
		return error;

	call_set_timeout(call, timeout_ms ? timeout_ms : call->handle->timeout_ms);
	const bool can_be_paced = method->reads && !method->offline && !method->uncached;
	if (call->watched || (can_be_paced && call->handle->flags & ZKQ_PACE_READS))
		use_cache(call);
	put_format(call->reply, "schema", "zkq.%s/1", method->name);
	put_time(call->reply, "time", ensemble_clock_now(call->handle));
	return method->run(call, call->request);
}

static int
run_call(struct zkq_call *call)
{
	int error = ZKQ_EREQUEST;

	if (call->method)
		error = call_outcome(call, run_method(call));
	/* Without an access key, a method can get all its replies with that of the root, and never wait again. */
	if (call->method && !call->method->offline && call_refuses_root(call)) {
		json_object_clear(call->error);
		json_array_clear(call->items);
		error = ZKQ_ENOTREE;
	}
	if (call->failure) {
		const bool changed_nothing = call->reads || get_bool(call->request, "dry_run");

		error = call->failure;
		if (changed_nothing && !call->on_item)
			json_array_clear(call->items);
	}

	call_discard(call);
	call_restore_tree_check(call);
	if (error == ZKQ_ENOQUEUE && !get_string(call->error, "message"))
		error = explain_missing_queue(call);
	if (error != ZKQ_OK)
		make_error_reply(call, error);

	/* After an error, the items show what was done before it. */
	if (!call->on_item && (json_array_size(call->items) || (error == ZKQ_OK && call->method->items)))
		put_value(call->reply, "items", json_incref(call->items));
	plan_free(&call->plan);
	arena_free(&call->arena);
	return error;
}

/* Returns how long the call may stay in a queue that does not advance, or NEVER. */
static int64_t
find_queue_timeout(const struct zkq_call *call)
{
	int64_t timeout_ms = get_ms(call->request, "timeout_seconds", 0);

	if (!timeout_ms && call->method && call->handle->ever_connected)
		timeout_ms = call->method->timeout_ms;
	if (!timeout_ms)
		timeout_ms = call->handle->timeout_ms;
	return timeout_ms < 0 ? NEVER : timeout_ms;
}

struct zkq_call *
method_start(struct zkq *handle, const struct method *method, json_t *request, zkq_json_item_fn *on_item,
    zkq_json_reply_fn *on_reply, void *context)
{
	struct zkq_call *call = xmalloc(sizeof *call);

	assert(!handle->closing);
	assert(!method || method->reads || !method->history);
	*call = (struct zkq_call){ .handle = handle,
		.by = xstrdup(handle->by),
		.method = method,
		.run = run_call,
		.on_item = on_item,
		.on_reply = on_reply,
		.context = context,
		.request = request ? request : json_object(),
		.reply = json_object(),
		.error = json_object(),
		.items = json_array(),
		.reads = method && method->reads,
		.reads_history = method && method->history,
		.any_root = method && method->any_root };
	call->timeout_ms = find_queue_timeout(call);
	call_start(call);
	return call;
}
