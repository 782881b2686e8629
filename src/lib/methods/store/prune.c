/* SPDX-License-Identifier: Apache-2.0 */
/*
 * prune.c: the method store.prune. The store does the work, and answers each repetition of the request with its state.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "lib/handle/connect.h"
#include "lib/handle/handle.h"
#include "lib/handle/method.h"
#include "lib/reader/describe.h"
#include "lib/reader/history.h"
#include "lib/reader/select.h"
#include "lib/reader/tries.h"
#include "lib/store_client/client.h"

#define UNUSED_MS (3600 * 1000)
#define POLL_MS 100
#define TASKS_MAX 2000 /* their tokens fit into PRUNE_REQUEST_MAX */

struct prune {
	struct zkq_call *call;
	json_t *queues; /* for each queue, an array with the complete ids of the given tasks */
	json_t *jobs;   /* the ids of the given jobs, whose tries have yet to be added */
	int error;
};

static int
add_id(struct prune *prune, const struct task_id *id)
{
	json_t *ids = ensure_array(prune->queues, id->queue);
	char text[ID_MAX + 1];

	id_write(id, text);
	add_string(ids, text);
	if (json_array_size(ids) > TASKS_MAX)
		return call_fail(prune->call, ZKQ_EINVAL, "more than %d tasks; prune them in parts", TASKS_MAX);
	return ZKQ_OK;
}

static void
add_task(void *context, json_t *task)
{
	struct prune *prune = context;
	const json_t *error = json_object_get(task, "error");
	struct task_id id;

	if (error && history_has_failed(prune->call, get_string(task, "id"))) {
		prune->error = history_check(prune->call, get_string(task, "id"));
		return;
	}
	if (error || !describes_result(task) || !id_parse(get_string(task, "id"), &id)) {
		prune->error = call_fail(prune->call, error ? ZKQ_ENOENT : ZKQ_EINVAL, "%s: %s", get_string(task, "id"),
		    get_string_or(error, "message", "it has not ended; wait for it, or cancel it"));
		return;
	}
	if (json_object_get(task, "job"))
		add_string(prune->jobs, get_string(task, "id"));
	else if (prune->error == ZKQ_OK)
		prune->error = add_id(prune, &id);
}

/* Users see a job and its retries as one job, whose files are spread over all tries. */
static int
add_tries(struct prune *prune, const char *name)
{
	struct job_tries tries = { 0 };
	struct task_id id;

	if (!id_parse(name, &id))
		return ZKQ_ENOENT;

	int error = job_tries_read(prune->call, &id, false, &tries);

	/* The chain of tries also ends where the history cannot be read. */
	if (history_has_failed(prune->call, name))
		error = history_check(prune->call, name);
	for (int i = 0; i < tries.count && error == ZKQ_OK; i++) {
		const struct job_info *job = &tries.jobs[i];

		if (job->summary)
			error = add_id(prune, &job->id);
		else
			error = call_fail(prune->call, ZKQ_EINVAL,
			    "%s: its retry %s has not ended; wait for it, or cancel it", name, job->name);
	}
	job_tries_free(&tries);
	return error;
}

static int
add_queues(struct prune *prune, const char *only)
{
	const struct zk_reply *listing = call_list(prune->call, node_plain(NODE_QUEUES));
	const int error = call_await_tree(prune->call, listing);

	if (error != ZKQ_OK)
		return error;
	if (only) {
		ensure_array(prune->queues, only);
		return ZKQ_OK;
	}

	EACH_CHILD (child, listing, NODE_QUEUE)
		if (call_sees_queue(prune->call, child->queue))
			ensure_array(prune->queues, child->queue);
	if (json_object_size(prune->queues) == 0)
		return call_fail_no_visible_queue(prune->call);
	return ZKQ_OK;
}

/* The path and the body are in the arena of the call. */
static struct store_request
make_request(struct zkq_call *call, const char *queue, const json_t *params)
{
	char *body = xcheck(json_dumps(params, JSON_COMPACT));
	const struct store_request request = { .method = "PUT",
		.path = arena_printf(&call->arena, "/prune/%s", queue),
		.body = arena_string(&call->arena, body),
		.body_size = strlen(body) };

	free(body);
	return request;
}

/* Returns a new array with the tokens of an array of valid ids. */
static json_t *
list_tokens(const json_t *ids)
{
	json_t *tokens = json_array();
	struct task_id id;

	EACH_ITEM (text, ids)
		if (id_parse(json_string_value(text), &id))
			add_string(tokens, id.token);
	return tokens;
}

/* Lists tasks in the reply, for the audit file of zkq-web. error is the outcome of the request to the store. */
static void
record_pruned(struct zkq_call *call, const json_t *ids, int error)
{
	/* After any other error, the store may have received the request. */
	if (error == ZKQ_ENOAUTH || error == ZKQ_ENOQUEUE || error == ZKQ_ENOSTORE)
		return;
	EACH_ITEM (id, ids)
		add_value(ensure_array(call->reply, "pruned"), json_pack("{sO}", "id", id));
}

static int
prune_queue(struct zkq_call *call, const char *queue, const json_t *ids, int64_t unused_ms)
{
	json_auto_t *tokens = list_tokens(ids);
	char text[128];
	/* The time distinguishes this request from an earlier one with the same parameters. */
	json_auto_t *params = json_pack("{sI sI sO sb}", "at", (json_int_t)link_wall_ms(), "unused",
	    (json_int_t)unused_ms / 1000, "tasks", tokens, "dry_run", get_bool(call->request, "dry_run"));
	struct store_request request = make_request(call, queue, params);
	struct store_client client;

	request.buffer = text;
	request.capacity = sizeof text;
	store_client_init(&client, call, queue, STORE_INPUT);

	do {
		const int error = store_send(&client, &request);

		if (error == ZKQ_ENOQUEUE || (error != ZKQ_OK && call->handle->broken))
			return error; /* the standard message has more details */
		if (error != ZKQ_OK)
			return store_fail(&client, error, arena_printf(&call->arena, "queue %s", queue));

		json_t *item = parse_json_bytes(text, request.received, 0, NULL);
		if (item) {
			put_string(item, "queue", queue);
			call_emit(call, item);
			return ZKQ_OK;
		}
	} while (call_sleep(call, POLL_MS) == ZKQ_OK);
	return call_check(call);
}

static int
prune_now(struct zkq_call *call, const json_t *request)
{
	const struct filter filter = filter_parse(request, SELECT_ALL);
	const bool has_ids = json_object_get(request, "ids") != NULL;
	const int64_t unused_ms = get_ms(request, "unused_seconds", UNUSED_MS);
	json_auto_t *queues = json_object();
	json_auto_t *jobs = json_array();
	struct prune prune = { .call = call, .queues = queues, .jobs = jobs };
	const char *queue;
	json_t *ids;
	int error;

	/* A prune changes only the store, so it can accept a task whose result has left ZooKeeper. */
	call->reads_history = true;
	if (has_ids)
		error = select_objects(call, &filter, false, add_task, &prune);
	else
		error = add_queues(&prune, get_string(request, "queue"));
	if (error == ZKQ_OK)
		error = prune.error;
	EACH_ITEM (job, jobs)
		if (error == ZKQ_OK)
			error = add_tries(&prune, json_string_value(job));
	if (error == ZKQ_OK && json_object_size(queues) == 0)
		return call_fail(call, ZKQ_EINVAL, "none of the given tasks is in the selected queue; omit the queue");

	/* The store spares the newest files, so wait until all that exist now are old enough. */
	if (error == ZKQ_OK && (has_ids || unused_ms < PRUNE_SPARED_S * 1000))
		error = call_sleep(call, (PRUNE_SPARED_S + 1) * 1000);
	json_object_foreach (queues, queue, ids) {
		if (error != ZKQ_OK)
			break;
		error = prune_queue(call, queue, ids, unused_ms);
		record_pruned(call, ids, error);
	}
	return error;
}

static int
defer_in_queue(struct zkq_call *call, const char *queue, const json_t *ids)
{
	json_auto_t *params = json_pack("{sb so}", "deferred", true, "tasks", list_tokens(ids));
	struct store_request request = make_request(call, queue, params);
	struct store_client client;

	store_client_init(&client, call, queue, STORE_INPUT);
	const int error = store_send(&client, &request);

	if (error != ZKQ_OK)
		return store_fail(&client, error, arena_printf(&call->arena, "queue %s", queue));
	return ZKQ_OK;
}

static void
on_result(void *queues, const struct zk_reply *reply)
{
	const struct task_id id = task_id_of(reply->node.queue, reply->node.seg, reply->node.task.token);
	char text[ID_MAX + 1];

	id_write(&id, text);
	if (reply->rc == RC_OK)
		add_string(ensure_array(queues, id.queue), text);
}

/*
 * Waits for no scan, because an executor calls this after each batch. An id without a result is left out: the store
 * compares only tokens and their prefixes, so an invented id could delete files of a task that "pruned" does not name.
 */
static int
prune_later(struct zkq_call *call, const json_t *request)
{
	json_auto_t *queues = json_object();
	const char *queue;
	struct task_id id;
	json_t *ids;

	if (!json_object_get(request, "ids") || get_string(request, "queue") || get_bool(request, "dry_run"))
		return call_fail(call, ZKQ_EREQUEST,
		    "deferred requires ids, and cannot be combined with queue or dry_run");
	if (!json_is_number(json_object_get(request, "timeout_seconds")))
		call_set_timeout(call, call->handle->timeout_ms);
	EACH_ITEM (text, json_object_get(request, "ids")) {
		if (!id_parse(json_string_value(text), &id))
			return call_fail(call, ZKQ_EINVAL, "%s: not the complete id of a task",
			    json_string_value(text));
		ensure_array(queues, id.queue);
		plan_exists(&call->plan, 0, 0, node_result(&id), false);
	}

	int error = call_read(call, on_result, queues);

	json_object_foreach (queues, queue, ids) {
		if (error != ZKQ_OK)
			break;
		error = defer_in_queue(call, queue, ids);
		record_pruned(call, ids, error);
	}
	return error;
}

static int
run_prune(struct zkq_call *call, const json_t *request)
{
	const int error = get_bool(request, "deferred") ? prune_later(call, request) : prune_now(call, request);

	if (error != ZKQ_OK && json_object_get(call->reply, "pruned"))
		json_object_set(call->error, "pruned", json_object_get(call->reply, "pruned"));
	return error;
}

const struct method method_store_prune = {
	.name = "store.prune",
	.params =
	    (const struct param[]){
		{ "deferred", .type = PARAM_BOOLEAN },
		{ "dry_run", .type = PARAM_BOOLEAN },
		{ "ids", PARAM_STRINGS, .selects = true },
		{ "queue", PARAM_STRING, .selects = true, .check = check_queue_name },
		{ "unused_seconds", .type = PARAM_SECONDS },
		{ 0 },
	    },
	.run = run_prune,
	.items = true,
	.timeout_ms = -1,
};
