/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The methods that read tasks while these move through the tree. The rules:
 *
 *     - task.get and task.wait find every task whose result is not removed, and report how it has ended.
 *     - task.list has no task twice, and omits none that matched during the whole call. Without "earlier_tries", it
 *       omits a job that was retried before the call, and may omit one that is retried during it.
 */
#include <string.h>

#include "parts.h"

static bool
shows_end(const json_t *item)
{
	return has_any(item, "state", "done failed timeout cancelled lost expired skipped unknown");
}

static void
check_end(const struct operation *operation, const struct known_task *task, const json_t *item)
{
	if (!shows_end(item) || (task->end && has_string(item, "state", task_state_word(task->end))))
		return;
	VIOLATION(operation->library, "L%d (%s) reports task %s as %s, but it is %s", operation->number,
	    operation->method, task->id, get_string(item, "state"), task_state_word(task->end));
}

static void
check_get(struct operation *operation, int error, const json_t *reply)
{
	const json_t *id = json_array_get(json_object_get(operation->request, "ids"), 0);
	const json_t *item = json_array_get(json_object_get(reply, "items"), 0);
	const struct known_task *task = tasks_find(operation->library, json_string_value(id));

	if ((error == ZKQ_ENOENT || has_error(item, ZKQ_ENOENT)) && !tasks_is_removed(task))
		VIOLATION(operation->library, "L%d (%s) does not find task %s", operation->number, operation->method,
		    task->id);
	if (error != ZKQ_OK || json_object_get(item, "error"))
		return;
	check_end(operation, task, item);
	if (!shows_end(item) && task->end && task->ended_zxid <= operation->common_zxid)
		VIOLATION(operation->library, "L%d (%s) misses the end of task %s", operation->number,
		    operation->method, task->id);
}

void
act_get(struct library *library, struct program *program, struct rng *rng)
{
	const struct known_task *task = tasks_pick(library, rng, NULL);
	const char *method = odds(rng, 50) ? "task.get" : "task.wait";

	if (task)
		operation_start(library, program, rng, method, make_json("{'ids':['%s']}", task->id), check_get);
}

/* Returns whether the list leaves the task to its retry, if that was accepted up to this transaction. */
static bool
is_replaced(const struct operation *operation, const struct known_task *task, int64_t zxid)
{
	return task->is_job && task->retry && task->retry->accepted_zxid <= zxid &&
	    !get_bool(operation->request, "earlier_tries");
}

static bool
must_be_listed(const struct operation *operation, const struct known_task *task)
{
	if (!task->is_own || task->job || task->accepted_zxid > operation->common_zxid || tasks_is_removed(task))
		return false;
	if (is_replaced(operation, task, INT64_MAX))
		return false;
	if (!json_object_get(operation->request, "states"))
		return true;
	return task->end == STATE_FAILED && task->ended_zxid <= operation->common_zxid;
}

static void
check_list(struct operation *operation, int error, const json_t *reply)
{
	struct library *library = operation->library;
	json_t *listed = json_object(), *item;
	size_t i;

	json_array_foreach (json_object_get(reply, "items"), i, item) {
		const struct known_task *task = tasks_find(library, get_string(item, "id"));

		if (!task)
			continue;
		if (get_bool(listed, task->id))
			VIOLATION(library, "L%d lists task %s twice", operation->number, task->id);
		if (is_replaced(operation, task, operation->common_zxid))
			VIOLATION(library, "L%d lists job %s, which was retried", operation->number, task->id);
		put_bool(listed, task->id, true);
		check_end(operation, task, item);
	}
	EACH_KNOWN_TASK (library, task)
		if (error == ZKQ_OK && must_be_listed(operation, task) && !get_bool(listed, task->id))
			VIOLATION(library, "L%d does not list task %s", operation->number, task->id);
	json_decref(listed);
}

void
act_list(struct library *library, struct program *program, struct rng *rng)
{
	json_t *request = make_json("{'count':100000,%s}", odds(rng, 50) ? "'states':['failed']" : "'scope':'all'");

	put_bool(request, "earlier_tries", library->operation_count % 2);
	operation_start(library, program, rng, "task.list", request, check_list);
	requests_disturb_read(library, rng);
}

/* The replies of these methods are not checked. They must end, without a failed assertion or a memory error. */
void
act_view(struct library *library, struct program *program, struct rng *rng)
{
	static const char *const methods[] = { "cluster.overview", "failure.list", "queue.list", "schedule.list",
		"worker.list" };
	const char *method = methods[rng_below(rng, sizeof methods / sizeof *methods)];

	operation_start(library, program, rng, method, json_object(), NULL);
}
