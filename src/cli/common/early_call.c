/* SPDX-License-Identifier: Apache-2.0 */
/*
 * early_call.c: runs the announced downloads of a command; see early_call.h.
 */
#include "config.h"

#include "cli/common/early_call.h"

#include <assert.h>
#include <stdlib.h>

#include "core/util/alloc.h"

/* The limit for the items of one call, whatever its announcer has expected. It leaves room for base64. */
#define MEMORY_MAX (2 * EARLY_DATA_MAX)

struct early_call {
	struct early_read read; /* must be first */
	char *key;
	const char *method;
	json_t *request;
	struct zkq_call *call; /* in READ_RUNNING */
	bool is_discarded;     /* it has left the window, and is freed when its call ends */
	json_t *items;         /* NULL after they have exceeded MEMORY_MAX */
	size_t item_bytes;
	json_t *reply; /* in READ_ENDED; NULL unless the call has delivered everything */
};

static void
free_call(struct early_call *early)
{
	free(early->key);
	json_decref(early->request);
	json_decref(early->items);
	json_decref(early->reply);
	free(early);
}

static void
on_early_item(void *context, json_t *item)
{
	struct early_call *early = context;

	if (!early->items)
		return;
	early->item_bytes += estimate_memory(item);
	if (early->item_bytes <= MEMORY_MAX) {
		add_value(early->items, json_incref(item));
		return;
	}
	json_decref(early->items);
	early->items = NULL;
	zkq_call_cancel(early->call);
}

static void
on_reply(void *context, int error, json_t *reply)
{
	struct early_call *early = context;

	early->read.state = READ_ENDED;
	if (early->is_discarded)
		free_call(early);
	else if (error == ZKQ_OK && early->items && !json_object_get(reply, "incomplete"))
		early->reply = json_incref(reply);
}

static void
start_call(void *context, struct early_read *read)
{
	struct early_call *early = (struct early_call *)read;

	read->state = READ_RUNNING;
	early->items = json_array();
	early->call =
	    cli_start(early->method, cli_limit_wait(json_incref(early->request)), on_early_item, on_reply, early);
	if (!early->call)
		read->state = READ_ENDED;
}

static void
discard_call(struct early_read *read)
{
	struct early_call *early = (struct early_call *)read;

	early->is_discarded = true;
	if (read->state == READ_RUNNING)
		zkq_call_cancel(early->call);
	else
		free_call(early);
}

static bool
poll_calls(void *context)
{
	cli_poll(-1, -1);
	return true;
}

static struct read_ahead window = {
	.start = start_call,
	.discard = discard_call,
	.wait = poll_calls,
	.calls_max = READ_AHEAD_CALLS_MAX,
};

static char *
format_key(const char *method, const json_t *request)
{
	return xasprintf("%s %s", method, get_string_or(request, "id", get_string_or(request, "sha256", "")));
}

void
early_call_announce(const char *method, json_t *request)
{
	struct early_call *early = xmalloc(sizeof *early);

	*early = (struct early_call){ .key = format_key(method, request), .method = method, .request = request };
	early->read.key = early->key;
	read_ahead_add(&window, &early->read);
}

json_t *
early_call_take(const char *method, const json_t *request, zkq_json_item_fn *on_item, void *context)
{
	static json_t *taken; /* the caller borrows it */
	char *key = format_key(method, request);
	struct early_call *early = (struct early_call *)read_ahead_take(&window, key);

	free(key);
	if (!early)
		return NULL;
	json_t *reply = json_incref(early->reply);

	if (reply) {
		EACH_ITEM (item, early->items)
			on_item(context, item);
	}
	free_call(early);
	json_decref(taken);
	return taken = reply;
}

int
early_call_try(const char *method, json_t *request, zkq_json_item_fn *on_item, void *context, json_t **reply)
{
	*reply = early_call_take(method, request, on_item, context);
	if (!*reply)
		return cli_try(method, cli_limit_wait(request), on_item, context, reply);
	json_decref(request);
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
	    EARLY_DATA_MAX;
}
