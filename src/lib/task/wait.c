/* SPDX-License-Identifier: Apache-2.0 */
/*
 * wait.c: the method task.wait.
 */
#include "config.h"

#include <stdlib.h>

#include "core/util/array.h"
#include "lib/handle/submission.h"
#include "lib/task/describe.h"
#include "lib/task/get.h"
#include "lib/task/select.h"

/* The announcement names only some tasks, because there may be millions. */
#define ANNOUNCED_MAX 16

struct waiter {
	struct zkq_call *call;
	struct task_id *ids;
	int count, room;
	json_t *missing; /* ids without a task, which are not reported yet */
	int needed;      /* items that are still to be emitted */
	int error;
	bool tree_checked;
};

static void
add_id(struct waiter *waiter, const char *text)
{
	struct task_id id;

	if (id_parse(text, &id))
		*(struct task_id *)array_add(&waiter->ids, &waiter->count, &waiter->room, sizeof id) = id;
	else
		add_string(waiter->missing, text);
}

static void
add_unless_retried(void *context, json_t *task)
{
	if (!get_string(task, "retried_as"))
		add_id(context, get_string(task, "id"));
}

static int
find_tasks(struct waiter *waiter, const json_t *request)
{
	/* Ended tasks count too, or the outcome would depend on whether a task fails before this listing. */
	const enum select_scope scope = get_bool(request, "any") ? SELECT_LIVE : SELECT_ALL;
	struct filter filter = filter_parse(request, scope);
	struct selection selection;

	/* "since" excludes only tasks that ended earlier, never one that is still live. */
	filter.since_submitted = false;
	if (filter.given && !json_object_get(request, "ids") && !json_object_get(request, "states"))
		return select_objects(waiter->call, &filter, true, add_unless_retried, waiter);
	const int error = select_tasks(waiter->call, SELECT_ALL, &selection);
	for (int i = 0; i < selection.count; i++)
		add_id(waiter, selection.tasks[i].text);
	return error;
}

static void
announce(const struct waiter *waiter, int selected)
{
	json_t *item = json_object();
	char text[ID_MAX + 1];

	put_int(item, "selected", selected);
	json_t *ids = put_value(item, "first_ids", json_array());
	for (int i = 0; i < waiter->count && i < ANNOUNCED_MAX; i++) {
		id_write(&waiter->ids[i], text);
		add_string(ids, text);
	}
	call_emit(waiter->call, item);
}

static void
on_answer(void *context, const struct answer *answer)
{
	struct waiter *waiter = context;
	char text[ID_MAX + 1];

	if (answer->kind == ANSWER_REFUSED) {
		waiter->error = error_of_refusal(answer);
	} else if (answer->kind != ANSWER_RESULT) {
		id_write(&waiter->ids[answer->index], text);
		add_string(waiter->missing, text);
	} else if (waiter->needed > 0) {
		waiter->needed--;
		call_emit(waiter->call, describe_result(&answer->task_id, &answer->result, answer->dead));
	}
}

/* A task also seems to be missing if there is no tree, or if the tree cannot be read. */
static int
report_missing(struct waiter *waiter)
{
	struct zkq_call *call = waiter->call;
	enum rc rc = RC_OK;

	if (!waiter->tree_checked) {
		plan_list(&call->plan, 0, 0, node_plain(NODE_QUEUES), false);
		const int error = call_result(call, &rc);
		if (error != ZKQ_OK)
			return error;
	}
	if (rc != RC_OK)
		return rc == RC_NONODE ? ZKQ_ENOTREE : error_of_rc(rc);
	waiter->tree_checked = true;
	for (size_t i = 0; i < json_array_size(waiter->missing) && waiter->needed > 0; i++) {
		const char *id = json_string_value(json_array_get(waiter->missing, i));

		waiter->needed--;
		call_emit(call, error_item(call->handle, id, ZKQ_ENOENT, NO_TASK_MESSAGE));
	}
	json_array_clear(waiter->missing);
	return ZKQ_OK;
}

static int
await_results(struct waiter *waiter)
{
	const struct call work = { .kind = CALL_WAIT, .ids = { .ids = waiter->ids, .count = waiter->count } };
	struct submission submission;
	int error = ZKQ_OK;

	submission_start(waiter->call, &submission, work, on_answer, waiter);
	while (error == ZKQ_OK && waiter->error == ZKQ_OK && waiter->needed > 0)
		error = json_array_size(waiter->missing) ? report_missing(waiter) : call_wait(waiter->call, NEVER);
	submission_stop(&submission);
	return error != ZKQ_OK ? error : waiter->error;
}

static int
run_wait(struct zkq_call *call, const json_t *request)
{
	struct waiter waiter = { .call = call, .missing = json_array() };
	const int64_t timeout_ms = call->timeout_ms;

	/* Finding the tasks is an ordinary query, which must not hang if ZooKeeper is unreachable. */
	if (!json_object_get(request, "timeout_seconds"))
		call_set_timeout(call, call->handle->timeout_ms);
	int error = find_tasks(&waiter, request);
	const int selected = waiter.count + (int)json_array_size(waiter.missing);
	if (error == ZKQ_OK) {
		/* From here on, the timeout limits the whole wait. */
		call->polling = true;
		call_set_timeout(call, timeout_ms == NEVER ? -1 : timeout_ms);
		waiter.needed = selected && get_bool(request, "any") ? 1 : selected;
		put_int(call->reply, "selected", selected);
		if (get_bool(request, "announce"))
			announce(&waiter, selected);
		error = await_results(&waiter);
	}
	json_decref(waiter.missing);
	free(waiter.ids);
	return error;
}

const struct method method_task_wait = {
	.name = "task.wait",
	.params =
	    (const struct param[]){
		SELECTOR_PARAMS,
		{ "any", .type = PARAM_BOOLEAN },
		{ "announce", .type = PARAM_BOOLEAN },
		{ 0 },
	    },
	.run = run_wait,
	.reads = true,
	.items = true,
	.timeout_ms = -1,
};
