/* SPDX-License-Identifier: Apache-2.0 */
/*
 * submit.c: the method task.submit.
 *
 * All tasks of a request are validated before the first is sent. From then on, each has an outcome of its own in its
 * item, and the call fails only if all have the same error.
 */
#include "config.h"

#include "lib/methods/task/submit.h"

#include <string.h>

#include "base/duration.h"
#include "definition/merge/definition.h"
#include "lib/handle/connect.h"
#include "lib/handle/method.h"
#include "lib/handle/parse.h"
#include "lib/methods/store/attach.h"
#include "lib/methods/task/dependencies.h"
#include "lib/methods/task/receive.h"
#include "lib/reader/describe.h"
#include "lib/reader/get.h"

struct outcomes {
	struct zkq_call *call;
	const char *queue;
	const struct submit_task *tasks;
	json_t *items; /* null until the task is answered */
	int *errors;
};

static void
describe_unknown(const struct outcomes *outcomes, const struct answer *answer, json_t *error)
{
	char waited[DURATION_SIZE];
	const int stopped = call_check(outcomes->call);

	if (stopped == ZKQ_ETIMEOUT || stopped == ZKQ_EUNREACHABLE)
		put_format(error, "message", "outcome unknown: no answer in %s",
		    duration_exact(outcomes->call->timeout_ms, waited));
	else if (answer->text)
		put_format(error, "message", "outcome unknown: %s", answer->text);
	put_bool(error, "retry_safe", outcomes->tasks[answer->index].key != NULL);
}

static void
on_answer(void *context, const struct answer *answer)
{
	const struct outcomes *outcomes = context;
	json_t *item = json_object();
	int error = ZKQ_OK;

	json_array_set_new(outcomes->items, (size_t)answer->index, item);
	if (answer->kind == ANSWER_REFUSED) {
		const int stopped = call_check(outcomes->call);

		error = error_of_refusal(answer);
		if (error == ZKQ_EUNREACHABLE && stopped != ZKQ_OK && stopped != ZKQ_ETIMEOUT)
			error = stopped;
	} else {
		put_id(item, "id", &answer->task_id);
		error = answer->kind == ANSWER_UNKNOWN ? ZKQ_EUNKNOWN : ZKQ_OK;
	}

	outcomes->errors[answer->index] = error;
	if (error == ZKQ_OK) {
		put_bool(item, "existed", answer->kind == ANSWER_EXISTS);
		return;
	}

	json_t *object = put_value(item, "error", error_object(outcomes->call->handle, error));
	if (error == ZKQ_ENOQUEUE && answer->text)
		outcomes->call->queue_deleting = true;
	if (answer->code == REFUSED_KEY)
		put_id(object, "existing_id", &answer->task_id);
	if (error == ZKQ_EUNKNOWN)
		describe_unknown(outcomes, answer, object);
	else if (answer->code == REFUSED_FULL && answer->text)
		put_format(object, "message", "queue %s is full: %s", outcomes->queue, answer->text);
	else if (answer->text)
		put_format(object, "message", "queue %s: %s", outcomes->queue, answer->text);
	else if (error == ZKQ_EFULL)
		put_format(object, "message", "queue %s is full; try again later", outcomes->queue);
}

static int
check_inputs(struct zkq_call *call, const char *queue, const struct submit_task *tasks, int count)
{
	json_auto_t *found = json_object();

	for (int i = 0; i < count; i++)
		inputs_find(tasks[i].text, found);
	return inputs_check(call, queue, found);
}

/* Passes the work to the submitter, and waits for all answers. After an error, the remaining tasks get final ones. */
static int
run_submission(struct outcomes *outcomes, struct call work)
{
	struct zkq_call *call = outcomes->call;
	struct submission submission = { 0 };
	int error = ZKQ_OK;

	submission_start(call, &submission, work, on_answer, outcomes);
	while (error == ZKQ_OK && submission.unanswered)
		error = call_wait(call, NEVER);

	/* The final answers must not restart the timeout, because describe_unknown() must see that it has expired. */
	const bool polling = call->polling;
	call->polling = true;
	submission_stop(&submission);
	call->polling = polling;
	return error;
}

json_t *
submit_tasks(struct zkq_call *call, const char *queue, const struct submit_task *tasks, int count, int *errors)
{
	const struct call work = { .kind = CALL_SUBMIT,
		.submit = { .queue = queue,
		    .tasks = tasks,
		    .count = count,
		    .batch = true,
		    .by = call->by,
		    .at_wall_ms = link_wall_ms() } };
	json_t *items = json_array();
	struct outcomes outcomes = { call, queue, tasks, items, errors };
	const char *why = NULL;
	int error = call_check(call);

	if (error == ZKQ_OK) {
		error = check_inputs(call, queue, tasks, count);
		if (error != ZKQ_OK)
			why = get_string(call->error, "message");
	}

	for (int i = 0; i < count; i++)
		add_value(items, json_null());
	if (error == ZKQ_OK)
		error = run_submission(&outcomes, work);

	/* If the submission was never started, the tasks have no answers, so give them the error of the call. */
	for (int i = 0; i < count; i++) {
		if (!json_is_null(json_array_get(items, (size_t)i)))
			continue;
		errors[i] = error == ZKQ_ETIMEOUT ? ZKQ_EUNREACHABLE : error;
		json_array_set_new(items, (size_t)i, error_item(call->handle, NULL, errors[i], why));
	}
	return items;
}

int
submit_fail(struct zkq_call *call, const json_t *item, int error)
{
	json_t *object = json_object_get(item, "error");

	/* Without a message, the error reply suggests a queue with a similar name. */
	if (error != ZKQ_ENOQUEUE || call->queue_deleting)
		json_object_update(call->error, object);
	put_string(call->error, "id", get_string(item, "id"));
	return error;
}

/* ---- the method ---- */

/* Adds a hold as the first condition, unless the task has one. */
static void
add_hold(struct arena *arena, struct submit_task *task)
{
	if (task->condition_count && task->conditions[0].kind == CONDITION_HOLD)
		return;

	struct condition *conditions = arena_alloc(arena, (size_t)(task->condition_count + 1) * sizeof *conditions);
	conditions[0].kind = CONDITION_HOLD;
	memcpy(conditions + 1, task->conditions, (size_t)task->condition_count * sizeof *conditions);
	task->condition_count++;
	task->conditions = conditions;
}

/* Replaces each element of tasks by the task with the defaults, the options and its directives applied. */
static int
apply_layers(struct zkq_call *call, json_t *tasks)
{
	json_auto_t *holder = copy_members(json_object(), call->request, "defaults options");
	const char *why = definition_collect_layers(holder, false);
	const json_t *layers = json_object_get(holder, "defaults");
	int error = ZKQ_OK;

	if (why)
		return submit_reject(call, why);

	for (size_t i = 0; error == ZKQ_OK && i < json_array_size(tasks); i++) {
		json_t *task = json_array_get(tasks, i);

		if (json_array_size(layers) == 0 && !json_object_get(task, "directives"))
			continue;

		json_auto_t *object = NULL;
		if (json_is_string(task))
			object = call_parse_json(call, json_string_value(task), json_string_length(task),
			    JSON_REJECT_DUPLICATES);
		else
			object = json_incref(task);
		if (!json_is_object(object)) {
			put_int(call->error, "index", (int64_t)i);
			return submit_reject(call, "not a JSON object with distinct members");
		}

		json_t *complete = definition_complete(layers, object);
		json_array_set_new(tasks, i, complete);
		call->json_bytes += estimate_memory(complete);
		error = call_check_memory(call);
	}
	return error;
}

/* Spares most texts the parsing. Escape sequences could hide the characters of the name. */
static bool
may_have_first_try(const char *text)
{
	return strstr(text, "first_try") || strstr(text, "\\u005") || strstr(text, "\\u006") || strstr(text, "\\u007");
}

/* A new task continues no other, so it must not claim the files that a client has permitted that one to replace. */
static void
drop_first_try(struct zkq_call *call, json_t *tasks, size_t index)
{
	json_t *task = json_array_get(tasks, index);
	const char *text = json_string_value(task);

	if (text && !may_have_first_try(text))
		return;

	json_auto_t *copy = NULL;
	if (text)
		copy = call_parse_json(call, text, json_string_length(task), JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES);
	else
		copy = json_copy(task);

	if (!json_object_get(json_object_get(copy, "lineage"), "first_try"))
		return;

	json_t *lineage = put_value(copy, "lineage", json_copy(json_object_get(copy, "lineage")));

	json_object_del(lineage, "first_try");
	json_array_set(tasks, index, copy);
}

static int
prepare_all(struct zkq_call *call, struct submit_task *prepared)
{
	const char *queue = get_string_or(call->request, "queue", "default");
	json_auto_t *tasks = json_copy(json_object_get(call->request, "tasks"));
	json_auto_t *found = json_object();
	int error = apply_layers(call, tasks);

	if (error == ZKQ_OK)
		error = dependencies_find(call, tasks, found);
	if (error == ZKQ_OK)
		error = attach_spill(call, queue, tasks, get_bool(call->request, "dry_run"));

	for (size_t i = 0; error == ZKQ_OK && i < json_array_size(tasks); i++) {
		drop_first_try(call, tasks, i);
		error = dependencies_expand(call, tasks, i, found);
		if (error == ZKQ_OK)
			error = submit_prepare(call, json_array_get(tasks, i), TASK_NEW, &prepared[i]);
		if (error == ZKQ_OK)
			error = receive_prepare_task(call, queue, &prepared[i]);
		if (error != ZKQ_OK)
			put_int(call->error, "index", (int64_t)i);
		else if (get_bool(call->request, "hold"))
			add_hold(&call->arena, &prepared[i]);
	}
	return error;
}

static void
emit_dry_run(struct zkq_call *call, const json_t *tasks, const struct submit_task *prepared)
{
	EACH_ITEM (task, tasks) {
		json_t *item = json_object();

		put_int(item, "index", (int64_t)task_index);
		if (json_is_object(task))
			put_json(item, "task", prepared[task_index].text, prepared[task_index].len);
		call_emit(call, item);
	}
}

static void
describe_earlier(void *context, int index, json_t *task)
{
	json_t *item = json_array_get(context, (size_t)index);

	put_string(item, "state", get_string(task, "state"));
	if (describes_result(task) && !has_string(task, "state", "done"))
		put_value(item, "result", json_incref(task));
}

/* A repeated idempotency key may stand for a task that has failed since. If this fails, the states are omitted. */
static void
read_earlier_tasks(struct zkq_call *call, const json_t *items)
{
	json_auto_t *existing = json_array();

	EACH_ITEM (item, items)
		if (get_bool(item, "existed"))
			json_array_append(existing, item);
	get_tasks_of_rows(call, existing, describe_earlier);
}

static int
run_submit(struct zkq_call *call, const json_t *request)
{
	const json_t *tasks = json_object_get(request, "tasks");
	const char *queue = get_string(request, "queue");
	const int count = (int)json_array_size(tasks);
	struct submit_task *prepared = arena_alloc(&call->arena, (size_t)count * sizeof *prepared);
	int *errors = arena_alloc(&call->arena, (size_t)count * sizeof *errors);
	const bool dry_run = get_bool(request, "dry_run");
	bool all_alike = true;

	call->json_bytes += (uint64_t)count * ITEM_MEMORY_BYTES;
	int error = prepare_all(call, prepared);
	if (error == ZKQ_OK && dry_run)
		emit_dry_run(call, tasks, prepared);
	if (error != ZKQ_OK || dry_run || count == 0)
		return error;

	call_progress(call);
	error = call_connect(call);
	if (error != ZKQ_OK)
		return error;

	json_auto_t *items = submit_tasks(call, queue ? queue : "default", prepared, count, errors);
	read_earlier_tasks(call, items);
	for (int i = 0; i < count; i++) {
		json_t *item = json_array_get(items, (size_t)i);

		all_alike &= errors[i] == errors[0];
		put_int(item, "index", i);
		call_emit(call, json_incref(item));
	}

	if (all_alike && errors[0] != ZKQ_OK)
		error = submit_fail(call, json_array_get(items, 0), errors[0]);
	/* The idempotency key of the first task does not protect the others. */
	if (error == ZKQ_EUNKNOWN && count > 1)
		put_bool(call->error, "retry_safe", false);
	return error;
}

const struct method method_task_submit = {
	.name = "task.submit",
	.params =
	    (const struct param[]){
		{ "queue", PARAM_STRING, .check = check_queue_name },
		{ "tasks", PARAM_ARRAY, .required = true },
		{ "defaults", .type = PARAM_ARRAY },
		{ "options", .type = PARAM_OBJECT },
		{ "hold", .type = PARAM_BOOLEAN },
		{ "dry_run", .type = PARAM_BOOLEAN },
		{ 0 },
	    },
	.run = run_submit,
	.items = true,
	.offline = true,
};
