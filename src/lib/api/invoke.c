/* SPDX-License-Identifier: Apache-2.0 */
/*
 * invoke.c: zkq_call() and its variants. Validates the request, runs the method, and completes the reply.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "base/conf.h"
#include "core/util/alloc.h"
#include "lib/handle/cache.h"
#include "lib/handle/connect.h"
#include "lib/handle/method.h"

/* 15 digits print a rounded decimal such as 0.1 as it was written. */
#define DUMP_FLAGS (JSON_COMPACT | JSON_REAL_PRECISION(15))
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
	for (int i = 0; i < queues->child_count; i++)
		if (queues->children[i].kind == NODE_QUEUE)
			nearest_consider(&nearest, queues->children[i].queue);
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
	call->cached = true;
	call->paced = link_now_ms() >= handle->unpaced_until_ms;
}

static int
run_method(struct zkq_call *call)
{
	const struct method *method = call->method;

	if (call->handle->flags & ZKQ_READ_ONLY && !method->reads) {
		put_string(call->error, "code", "ReadOnly");
		return call_fail(call, ZKQ_ENOAUTH, "%s: not allowed with read-only access", method->name);
	}
	int error = call->failure ? call->failure : params_validate(call, method->params);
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
	error = call->failure;
	if (error == ZKQ_OK && !method->offline)
		error = call_connect(call);
	if (error != ZKQ_OK)
		return error;
	call_set_timeout(call, timeout_ms ? timeout_ms : call->handle->timeout_ms);
	/* Decide whether the call reads through the cache. task.wait does not, because it sets watches of its own. */
	if (call->watched ||
	    (call->handle->flags & ZKQ_PACE_READS && method->reads && !method->offline &&
		strcmp(method->name, "task.wait") != 0))
		use_cache(call);
	put_format(call->reply, "schema", "zkq.%s/1", method->name);
	put_time(call->reply, "time", ensemble_clock_now(call->handle));
	return method->run(call, call->request);
}

static int
run_call(struct zkq_call *call)
{
	int error = call->method ? call_outcome(call, run_method(call)) : ZKQ_EREQUEST;

	if (call->failure)
		error = call->failure;
	if (call->failure && !call->on_item && (call->reads || get_bool(call->request, "dry_run")))
		json_array_clear(call->items);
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

int
zkq_call_json(struct zkq *handle, const char *method, struct json_t *request, zkq_json_item_fn *on_item,
    zkq_json_reply_fn *on_reply, void *context, struct zkq_call **started)
{
	struct zkq_call *call = handle->closing ? NULL : xcalloc(1, sizeof *call);

	if (started)
		*started = call;
	if (!call) {
		json_decref(request);
		return ZKQ_ECANCELLED;
	}
	call->handle = handle;
	call->method = method_find(method ? method : "");
	call->run = run_call;
	call->start_call = zkq_call_json;
	call->on_item = on_item;
	call->on_reply = on_reply;
	call->context = context;
	call->request = request ? request : json_object();
	call->reply = json_object();
	call->error = json_object();
	call->items = json_array();
	call->reads = call->method && call->method->reads;
	call->timeout_ms = find_queue_timeout(call);
	call_start(call);
	if (!call->method)
		call_fail(call, ZKQ_EREQUEST, "unknown method '%.80s'; see zkq-api(7)", method ? method : "");
	return ZKQ_OK;
}

/* ---- JSON as text ---- */

struct text_callbacks {
	zkq_item_fn *on_item;
	zkq_reply_fn *on_reply;
	void *context;
};

char *
dump_json(const json_t *value)
{
	return xcheck(json_dumps(value, DUMP_FLAGS));
}

/* Text that is not valid JSON becomes a string that describes the problem, for params_validate() to report. */
static json_t *
parse_request(const char *text)
{
	json_error_t error;
	json_t *request = text ? json_loads(text, JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES, &error) : json_object();

	if (!request)
		request = json_sprintf("%s at byte %d", error.text, error.position);
	return request ? request : json_null(); /* the message may quote invalid UTF-8 */
}

static void
pass_item(void *context, json_t *item)
{
	const struct text_callbacks *callbacks = context;
	char *text = dump_json(item);

	callbacks->on_item(callbacks->context, text);
	free(text);
}

static void
pass_reply(void *context, int error, json_t *reply)
{
	struct text_callbacks *callbacks = context;
	char *text = dump_json(reply);

	if (callbacks->on_reply)
		callbacks->on_reply(callbacks->context, error, text);
	free(text);
	free(callbacks);
}

int
zkq_call(struct zkq *handle, const char *method, const char *request, zkq_item_fn *on_item, zkq_reply_fn *on_reply,
    void *context, struct zkq_call **started)
{
	struct text_callbacks *callbacks = xcalloc(1, sizeof *callbacks);

	*callbacks = (struct text_callbacks){ on_item, on_reply, context };
	const int error = zkq_call_json(handle, method, parse_request(request), on_item ? pass_item : NULL, pass_reply,
	    callbacks, started);
	if (error != ZKQ_OK)
		free(callbacks);
	return error;
}

/* ---- the synchronous form ---- */

struct sync_result {
	int error;
	json_t *reply;
};

static void
keep_reply(void *context, int error, json_t *reply)
{
	*(struct sync_result *)context = (struct sync_result){ error, json_incref(reply) };
}

int
call_sync(struct zkq *handle, const char *method, json_t *request, int timeout_ms, json_t **reply)
{
	struct sync_result result = { .error = ZKQ_EREQUEST };
	struct pollfd ready = { .fd = zkq_fd(handle), .events = POLLIN };

	if (timeout_ms && json_is_object(request))
		put_ms(request, "timeout_seconds", timeout_ms < 0 ? -1000 : timeout_ms);
	if (handle->dispatching)
		json_decref(request);
	else
		result.error = zkq_call_json(handle, method, request, NULL, keep_reply, &result, NULL);
	if (result.error != ZKQ_OK)
		result.reply =
		    json_pack("{ss so}", "schema", "zkq.error/1", "error", error_object(handle, result.error));
	while (!result.reply) {
		poll(&ready, 1, zkq_timeout(handle));
		zkq_dispatch(handle);
	}
	*reply = result.reply;
	if (result.error != ZKQ_OK)
		error_remember(result.error, "%s", get_string(json_object_get(*reply, "error"), "message"));
	return result.error;
}

int
zkq_call_sync(struct zkq *handle, const char *method, const char *request, int timeout_ms, char **reply)
{
	json_t *value;
	const int error = call_sync(handle, method, parse_request(request), timeout_ms, &value);

	if (reply)
		*reply = dump_json(value);
	json_decref(value);
	return error;
}
