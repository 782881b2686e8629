/* SPDX-License-Identifier: Apache-2.0 */
/*
 * worker_drain.c: drains, resumes and removes workers.
 *
 * A drain is the znode R/drain/<worker>, which the worker watches. Each worker of a request is changed by transactions
 * of its own, so any check of the names comes before the first change.
 */
#include "config.h"

#include <stdlib.h>

#include "core/util/alloc.h"
#include "core/util/keywords.h"
#include "lib/handle/connect.h"
#include "lib/handle/method.h"
#include "lib/methods/cluster/setting.h"
#include "lib/methods/cluster/worker.h"

#define DEADLINE_MAX_MS (366LL * 24 * 3600 * 1000)
#define DRAIN_POLL_MS 500
/* Names in one request. Each one is compared with all workers. */
#define NAMES_MAX 10000

/* ---- draining ---- */

static bool
has_session(const json_t *worker)
{
	return !has_any(worker, "state", "lost absent down");
}

static bool
is_registered(const json_t *workers, const char *name)
{
	EACH_ITEM (worker, workers)
		if (has_string(worker, "name", name) && has_session(worker))
			return true;
	return false;
}

/* Stores the drain of one worker, or removes it if record is NULL, and emits the item. */
static int
store_drain(struct zkq_call *call, const json_t *workers, const char *name, const struct record *record)
{
	const int error = call_outcome(call, setting_store(call, node_of_worker(NODE_DRAIN_WORKER, name), record));
	const bool registered = is_registered(workers, name);

	if (error != ZKQ_OK && error != ZKQ_ENOENT)
		return call_fail(call, error, "%s: %s", name, zkq_strerror(error));

	json_t *item = json_pack("{ss sb sb}", "name", name, "drained", record != NULL, "registered", registered);
	if (error == ZKQ_ENOENT)
		put_value(item, "error",
		    json_pack("{ss ss sb}", "code", "NotDrained", "message", "is not drained", "retry_safe", true));
	call_emit(call, item);
	return ZKQ_OK;
}

/* Applies a drain, or NULL to resume, to the workers of the request. */
static int
store_drains(struct zkq_call *call, const struct record *record)
{
	const json_t *names = json_object_get(call->request, "workers");
	json_t *workers;

	if (json_array_size(names) == 0)
		return call_fail(call, ZKQ_EREQUEST, "workers: expected at least one name");

	int error = worker_read_known(call, true, &workers);
	/* An unknown name is probably mistyped, and its drain would go unnoticed. */
	if (record && !get_bool(call->request, "absent")) {
		for (size_t i = 0; error == ZKQ_OK && i < json_array_size(names); i++)
			error = worker_require(call, workers, json_string_value(json_array_get(names, i)));
	}

	for (size_t i = 0; error == ZKQ_OK && i < json_array_size(names); i++)
		error = store_drain(call, workers, json_string_value(json_array_get(names, i)), record);
	json_decref(workers);
	return error;
}

/* Returns whether an incarnation of the worker with this name has not finished its drain. */
static bool
is_busy(const json_t *workers, const char *name, bool must_exit)
{
	EACH_ITEM (worker, workers) {
		if (!has_string(worker, "name", name))
			continue;
		if (get_count(worker, "claims") > 0)
			return true;
		if (!has_session(worker))
			continue;

		/* A worker can get tasks until it has reported that it drains. */
		if (must_exit || !has_string(worker, "state", "draining") || get_bool(worker, "uploading"))
			return true;
	}
	return false;
}

/* Returns the names, separated by commas, of the requested workers that have not finished draining, or NULL. */
static char *
find_unfinished(const json_t *request, const json_t *workers)
{
	const json_t *names = json_object_get(request, "workers");
	char *list = NULL;

	EACH_ITEM (item, names) {
		const char *name = json_string_value(item);

		if (is_busy(workers, name, has_string(request, "then", "exit"))) {
			char *longer = list ? xasprintf("%s, %s", list, name) : xstrdup(name);

			free(list);
			list = longer;
		}
	}
	return list;
}

static int
wait_until_drained(struct zkq_call *call)
{
	int error = ZKQ_OK;

	call_set_timeout(call, get_ms(call->request, "timeout_seconds", -1));
	while (error == ZKQ_OK) {
		json_t *workers;

		error = worker_read_active(call, &workers);
		char *unfinished = find_unfinished(call->request, workers);
		json_decref(workers);
		if (!unfinished)
			break;

		/* The message is set in advance, because the names cannot be read after a timeout. */
		call_fail(call, ZKQ_ETIMEOUT, "%s: has not finished in time; the drain continues", unfinished);
		free(unfinished);
		error = call_sleep(call, DRAIN_POLL_MS);
	}

	if (error == ZKQ_ETIMEOUT || error == ZKQ_EUNREACHABLE)
		return ZKQ_ETIMEOUT;
	json_object_clear(call->error);
	return error;
}

static int
drain_workers(struct zkq_call *call, const json_t *request)
{
	struct record record = { .kind = REC_DRAIN,
		.drain = { .deadline_ms = get_ms(request, "deadline_seconds", 0),
		    .then_exit = has_string(request, "then", "exit"),
		    .reason = get_string(request, "reason"),
		    .by = call->by,
		    .at_wall_ms = link_wall_ms() } };

	drain_mode_parse(get_string(request, "mode"), &record.drain.mode);
	const int error = store_drains(call, &record);
	if (error == ZKQ_OK && get_bool(request, "wait"))
		return wait_until_drained(call);
	return error;
}

static int
resume_workers(struct zkq_call *call, const json_t *request)
{
	return store_drains(call, NULL);
}

/* ---- removing ---- */

static int
remove_worker(struct zkq_call *call, const char *name)
{
	int error = call_outcome(call, setting_store(call, node_of_worker(NODE_DRAIN_WORKER, name), NULL));

	if (error == ZKQ_OK || error == ZKQ_ENOENT)
		error = call_outcome(call, setting_store(call, node_of_worker(NODE_ROSTER_WORKER, name), NULL));
	if (error != ZKQ_OK && error != ZKQ_ENOENT)
		return call_fail(call, error, "%s: %s", name, zkq_strerror(error));
	call_emit(call, json_pack("{ss sb}", "name", name, "removed", true));
	return ZKQ_OK;
}

static int
remove_workers(struct zkq_call *call, const json_t *request)
{
	const json_t *names = json_object_get(request, "workers");
	json_t *workers;

	if (json_array_size(names) == 0)
		return call_fail(call, ZKQ_EREQUEST, "workers: expected at least one name");

	int error = worker_read_known(call, true, &workers);
	for (size_t i = 0; error == ZKQ_OK && i < json_array_size(names); i++) {
		const char *name = json_string_value(json_array_get(names, i));

		error = worker_require(call, workers, name);
		if (is_registered(workers, name))
			error = call_fail(call, ZKQ_EBUSY,
			    "%s: the worker is running; stop it first: zkq worker drain --then=exit --wait %s", name,
			    name);
	}

	for (size_t i = 0; error == ZKQ_OK && i < json_array_size(names); i++)
		error = remove_worker(call, json_string_value(json_array_get(names, i)));
	json_decref(workers);
	return error;
}

const struct method method_worker_drain = {
	.name = "worker.drain",
	.params =
	    (const struct param[]){
		{ "workers", PARAM_STRINGS, .required = true, .max = NAMES_MAX, .check = check_worker_name },
		{ "mode", PARAM_STRING, .words = "finish requeue kill" },
		{ "deadline_seconds", PARAM_SECONDS, .min = 1, .max = DEADLINE_MAX_MS },
		{ "then", PARAM_STRING, .words = DRAIN_THEN_WORDS },
		{ "reason", PARAM_STRING, .check = check_remark },
		{ .name = "absent", .type = PARAM_BOOLEAN },
		{ .name = "wait", .type = PARAM_BOOLEAN },
		{ 0 },
	    },
	.run = drain_workers,
	.items = true,
};

static const struct param names_params[] = {
	{ "workers", PARAM_STRINGS, .required = true, .max = NAMES_MAX, .check = check_worker_name },
	{ 0 },
};

const struct method method_worker_remove = {
	.name = "worker.remove",
	.params = names_params,
	.run = remove_workers,
	.items = true,
};

const struct method method_worker_resume = {
	.name = "worker.resume",
	.params = names_params,
	.run = resume_workers,
	.items = true,
};
