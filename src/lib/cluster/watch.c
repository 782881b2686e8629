/* SPDX-License-Identifier: Apache-2.0 */
/*
 * watch.c: the method cluster.watch, which follows the overview of task.list and delivers the differences.
 *
 * It works in rounds. Every read of a round leaves a watch, and the next round begins only after one of them has fired,
 * so an idle cluster costs almost nothing. After the first round, the reads are paced: a busy cluster makes the picture
 * older, and never increases the load on ZooKeeper.
 */
#include "config.h"

#include "lib/task/overview.h"

/* About 2.5 % of what one server can answer. */
#define READS_PER_SECOND 500
#define DEFAULT_INTERVAL_MS 1000
/* Some states depend on the clock or on another client's session, so no watch reports their changes. */
#define REFRESH_MS 15000

/* Returns an object that maps the member key of each element to the element. */
static json_t *
index_by(const json_t *array, const char *key)
{
	json_t *index = json_object();

	for (size_t i = 0; i < json_array_size(array); i++) {
		json_t *element = json_array_get(array, i);
		const char *name = get_string(element, key);

		put_value(index, name ? name : "", json_incref(element));
	}
	return index;
}

/* Adds the member part to the update, unless the two arrays are equal. */
static void
add_difference(json_t *update, const char *part, const char *key, const json_t *before, const json_t *after)
{
	const json_t *old = json_object_get(before, part), *new = json_object_get(after, part);
	const char *name;
	json_t *element;

	if (!new || json_equal(old, new))
		return;
	json_t *old_index = index_by(old, key), *new_index = index_by(new, key);
	json_t *difference = put_value(update, part, json_object());
	json_t *keys = put_value(difference, "keys", json_array());
	json_t *changed = put_value(difference, "changed", json_array());
	json_object_foreach (new_index, name, element) {
		add_string(keys, name);
		if (!json_equal(element, json_object_get(old_index, name)))
			add_value(changed, json_deep_copy(element));
	}
	json_decref(old_index);
	json_decref(new_index);
}

static void
keep_task(void *context, json_t *task)
{
	add_value(context, json_incref(task));
}

/* Replaces *picture with the current one, and emits what has changed. */
static int
run_round(struct zkq_call *call, int64_t started_ms, json_t **picture, json_t **cache)
{
	const int64_t began_ms = link_wall_ms();
	json_t *current = json_object();
	const struct overview overview = { .each = keep_task,
		.context = put_value(current, "tasks", json_array()),
		.summary = put_value(current, "summary", json_object()),
		.cluster = current,
		.cache = cache,
		.elapsed_ms = began_ms - started_ms };

	call->watch_fired = false;
	const int error = overview_read(call, &overview);
	if (error != ZKQ_OK || json_equal(*picture, current)) {
		json_decref(current);
		return error;
	}
	json_t *update = json_object();
	put_time(update, "time", began_ms);
	put_value(update, "summary", json_deep_copy(overview.summary));
	add_difference(update, "tasks", "id", *picture, current);
	add_difference(update, "queues", "name", *picture, current);
	add_difference(update, "workers", "name", *picture, current);
	add_difference(update, "dispatchers", "name", *picture, current);
	call_emit(call, update);
	json_decref(*picture);
	*picture = current;
	return ZKQ_OK;
}

/* Without this item, the caller could not tell an outage from a cluster in which nothing changes. */
static void
emit_connection(struct zkq_call *call)
{
	json_t *item = json_object();

	put_time(item, "time", link_wall_ms());
	put_bool(item, "connected", call->handle->connected);
	call_emit(call, item);
}

static int
wait_for_change(struct zkq_call *call, int64_t interval_ms)
{
	const int64_t refresh_ms = link_now_ms() + REFRESH_MS;
	int error = call_sleep(call, interval_ms);

	while (error == ZKQ_OK && !call->watch_fired && link_now_ms() < refresh_ms)
		error = call_wait(call, refresh_ms);
	return error;
}

static int
run_watch(struct zkq_call *call, const json_t *request)
{
	const int64_t interval_ms = get_ms(request, "interval_seconds", DEFAULT_INTERVAL_MS);
	const int64_t started_ms = link_wall_ms();
	json_t *picture = NULL, *cache = NULL;

	call->sets_watches = true;
	int error = run_round(call, started_ms, &picture, &cache);
	/* The timeout applies to the first picture. Later, the method waits for the end of any outage. */
	call_set_timeout(call, -1);
	call->on_connection = error == ZKQ_OK ? emit_connection : NULL;
	call->reads_per_second = READS_PER_SECOND;
	while (error == ZKQ_OK) {
		error = wait_for_change(call, interval_ms);
		if (error == ZKQ_OK)
			error = run_round(call, started_ms, &picture, &cache);
	}
	json_decref(picture);
	json_decref(cache);
	return error;
}

const struct method method_cluster_watch = {
	.name = "cluster.watch",
	.params =
	    (const struct param[]){
		LIST_PARAMS,
		{ "interval_seconds", PARAM_SECONDS, .min = 100 },
		{ "since_slides", .type = PARAM_BOOLEAN },
		{ "until_slides", .type = PARAM_BOOLEAN },
		{ 0 },
	    },
	.run = run_watch,
	.reads = true,
	.items = true,
};
