/* SPDX-License-Identifier: Apache-2.0 */
/*
 * early_call.c: runs the announced downloads of a command; see early_call.h.
 */
#include "config.h"

#include "cli/common/early_call.h"

#include <assert.h>
#include <stdlib.h>

#include "core/util/alloc.h"

static void
on_reply(void *read, int error, json_t *reply)
{
	const bool is_complete = error == ZKQ_OK && !json_object_get(reply, "incomplete");

	read_ahead_finish(read, is_complete ? reply : NULL);
}

static struct zkq_call *
start_call(void *context, const char *key, json_t *subject, struct early_read *read)
{
	json_t *request = cli_limit_wait(json_incref(json_object_get(subject, "request")));

	return cli_start(get_string(subject, "method"), request, read_ahead_add_item, on_reply, read);
}

static bool
poll_calls(void *context)
{
	cli_poll(-1, -1);
	return true;
}

static struct read_ahead window = {
	.start = start_call,
	.cancel = zkq_call_cancel,
	.wait = poll_calls,
	.calls_max = READ_AHEAD_CALLS_MAX,
};

static char *
format_key(const char *method, const json_t *request)
{
	return xasprintf("%s %s", method, get_string_or(request, "id", ""));
}

void
early_call_announce(const char *method, json_t *request)
{
	char *key = format_key(method, request);

	read_ahead_add(&window, key, json_pack("{ss so}", "method", method, "request", request));
	free(key);
}

int
early_call_try(const char *method, json_t *request, zkq_json_item_fn *on_item, void *context, json_t **reply)
{
	static json_t *taken; /* the caller borrows it */
	char *key = format_key(method, request);

	json_decref(taken);
	taken = read_ahead_take(&window, key);
	free(key);
	if (!taken)
		return cli_try(method, cli_limit_wait(request), on_item, context, reply);
	json_decref(request);
	EACH_ITEM (item, json_object_get(taken, "items"))
		on_item(context, item);
	json_object_del(taken, "items");
	*reply = taken;
	return ZKQ_OK;
}

void
early_call_reserve(int calls)
{
	assert(calls >= 0 && calls < READ_AHEAD_CALLS_MAX);
	window.calls_max = READ_AHEAD_CALLS_MAX - calls;
}

bool
early_call_fits_output(const json_t *ended)
{
	return (uint64_t)get_count(ended, "stdout_bytes") + (uint64_t)get_count(ended, "stderr_bytes") <=
	    READ_AHEAD_DATA_MAX;
}
