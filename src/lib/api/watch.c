/* SPDX-License-Identifier: Apache-2.0 */
/*
 * watch.c: the method cluster.watch, which repeats a reading method and delivers its reply whenever that differs.
 *
 * Each round is a call of its own that reads through the cache of the handle (handle/cache.h). The next round begins
 * after a ZooKeeper watch has fired, and requests only what has changed. A busy cluster makes the reply older, and
 * never increases the load on ZooKeeper beyond the budget of the handle.
 */
#include "config.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>

#include "lib/api/api.h"
#include "lib/handle/cache.h"
#include "lib/handle/handle.h"

#define DEFAULT_INTERVAL_MS 500
/* Run a round after this long even without a watch event, because some states change with the clock alone. */
#define REFRESH_MS 15000
/* While the reply is unchanged, an item with a newer "as_of" time is delivered this often. */
#define CONFIRM_MS 1000
/*
 * The pause between rounds grows so that all watches of a handle together compute for at most 1/CPU_SHARE of the time.
 */
#define CPU_SHARE 2

struct watch {
	struct zkq_call *call;
	const struct method *method;
	struct zkq_call *round; /* the running call of the watched method; NULL between rounds */
	int error;
	json_t *reply;                /* the last reply that was delivered */
	int64_t started_ms, round_ms; /* the start of the watch and of the last round, by link_now_ms() */
	int64_t as_of_ms;             /* the time at which the reply was known to be current, as last delivered */
	int64_t earliest_ms;          /* the earliest start of the next round, by link_now_ms() */
	bool connected;               /* the connection state that was last reported to the caller */
};

static bool
can_follow(const struct method *method)
{
	return method && method->reads && !method->offline && method->timeout_ms >= 0 && !method->admin;
}

/*
 * Emits an item with the time at which the reply was current, and with the reply itself. reply is NULL if it has not
 * changed.
 */
static void
deliver(struct watch *watch, json_t *reply)
{
	const int64_t last_reply_ms = watch->call->handle->last_reply_ms;
	const int64_t time_ms = ensemble_clock_now(watch->call->handle);
	json_t *item = json_object();

	watch->as_of_ms = watch->call->watch_fired ? MIN(watch->round_ms, last_reply_ms) : last_reply_ms;
	put_time(item, "time", time_ms);
	put_time(item, "as_of", time_ms - (link_now_ms() - watch->as_of_ms));
	if (reply) {
		json_decref(watch->reply);
		watch->call->json_bytes = estimate_memory(reply);
		watch->reply = json_incref(put_value(item, "reply", json_incref(reply)));
	}
	add_value(watch->call->items, item);
}

static void
on_round_ended(void *context, int error, json_t *reply)
{
	struct watch *watch = context;
	struct zkq_call *call = watch->call;
	const int64_t interval_ms = get_ms(call->request, "interval_seconds", DEFAULT_INTERVAL_MS);

	call->watch_fired |= watch->round->watch_fired;
	watch->earliest_ms =
	    link_now_ms() + MAX(interval_ms, watch->round->busy_ms * CPU_SHARE * call->handle->watch_count);
	watch->round = NULL;
	watch->error = error;
	call_wake(call);
	if (error != ZKQ_OK) {
		json_object_update(call->error, json_object_get(reply, "error"));
		return;
	}

	call->handle->unpaced_until_ms = 0;
	json_object_del(reply, "time");
	deliver(watch, json_equal(reply, watch->reply) ? NULL : reply);
}

json_t *
watch_slide(const json_t *watch, int64_t elapsed_ms)
{
	json_t *given = json_object_get(watch, "request");
	json_t *request = json_is_object(given) ? json_copy(given) : json_object();

	EACH_ITEM (member, json_object_get(watch, "sliding")) {
		const char *name = json_string_value(member);
		const int64_t time_ms = get_time(given, name);

		if (time_ms)
			put_time(request, name, time_ms + elapsed_ms);
	}
	return request;
}

static void
start_round(struct watch *watch)
{
	struct zkq_call *call = watch->call;

	watch->round_ms = link_now_ms();
	json_t *request = watch_slide(call->request, watch->round_ms - watch->started_ms);

	/* The timeout applies to the first reply. Later, the watch waits for the end of any outage. */
	if (watch->reply)
		put_int(request, "timeout_seconds", -1);
	else
		copy_members(request, call->request, "timeout_seconds");
	call->watch_fired = false;
	assert(!watch->round);
	watch->round = method_start(call->handle, watch->method, request, NULL, on_round_ended, watch);
	watch->round->watched = true;
}

/*
 * Reports a change of the connection, and starts a round or confirms the unchanged reply if that is due. Unless it has
 * started a round, it then waits for the next event.
 */
static int
advance(struct watch *watch)
{
	struct zkq_call *call = watch->call;
	struct zkq *handle = call->handle;
	const bool wanted = !watch->round && handle->connected && call->watch_fired;

	if (watch->reply && !handle->closing && watch->connected != handle->connected) {
		watch->connected = handle->connected;
		call_emit(call, json_pack("{sb}", "connected", watch->connected));
	}

	if (wanted && link_now_ms() >= watch->earliest_ms) {
		start_round(watch);
		return ZKQ_OK;
	}

	cache_probe(handle);
	if (!watch->round && !call->watch_fired && handle->last_reply_ms - watch->as_of_ms >= CONFIRM_MS)
		deliver(watch, NULL);
	if (!watch->round && link_now_ms() >= watch->earliest_ms + REFRESH_MS)
		call->watch_fired = true;
	return call_wait(call, wanted ? watch->earliest_ms : link_now_ms() + CONFIRM_MS / 2);
}

static int
run_watch(struct zkq_call *call, const json_t *request)
{
	struct watch watch = { .call = call,
		.method = method_find(get_string(request, "method")),
		.started_ms = link_now_ms(),
		.connected = true };

	if (!can_follow(watch.method))
		return call_fail(call, ZKQ_EREQUEST,
		    "method: expected a read-only method that does not wait, such as task.list");
	if (call->handle->closing)
		return ZKQ_ECANCELLED;

	call->sets_watches = true;
	call->handle->watch_count++;
	call_set_timeout(call, -1);
	start_round(&watch);
	int error;
	do {
		error = call_check_memory(call);
		if (error == ZKQ_OK)
			error = watch.error;
		if (error == ZKQ_OK)
			error = advance(&watch);
	} while (error == ZKQ_OK);
	call->handle->watch_count--;

	if (watch.round) {
		watch.round->on_reply = NULL; /* the round outlives its context */
		zkq_call_cancel(watch.round);
	}
	json_decref(watch.reply);
	return error;
}

const struct method method_cluster_watch = {
	.name = "cluster.watch",
	.params =
	    (const struct param[]){
		{ "method", PARAM_STRING, .required = true },
		{ "request", .type = PARAM_OBJECT },
		{ "interval_seconds", PARAM_SECONDS, .min = 100 },
		{ "sliding", PARAM_STRINGS, .words = "since until" },
		{ 0 },
	    },
	.run = run_watch,
	.reads = true,
	.items = true,
};
