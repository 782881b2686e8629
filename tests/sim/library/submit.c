/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task.submit and job.submit. The name of each task or job is a label of its own. The rules:
 *
 *     - It is accepted at most once, also if it has an idempotency key and several calls submit it.
 *     - After a success, it was accepted under the reported id.
 *     - After any error but "Unknown", it is never accepted.
 *
 * invariant.c checks that a job is accepted whole, and the end of the run that no part of a failed one remains.
 */
#include <string.h>

#include "parts.h"

void
submit_on_accepted(struct library *library, const struct known_task *task, const char *label)
{
	struct operation *operation = operation_of_label(library, label);

	if (!operation)
		VIOLATION(library, "task %s was submitted by no call", task->id);
	else if (get_string(operation->written, label))
		VIOLATION(library, "%s was accepted twice: as %s and as %s", label,
		    get_string(operation->written, label), task->id);
	else
		operation_wrote(operation, label, task->id);
}

/* outcome is the item or reply for the task or job with this definition. */
static void
check_outcome(struct operation *operation, const json_t *definition, const json_t *outcome)
{
	const char *label = get_string(definition, "name");
	const char *id = get_string(operation_of_label(operation->library, label)->written, label);

	if (!json_object_get(outcome, "error")) {
		if (!id || !has_string(outcome, "id", id))
			VIOLATION(operation->library, "L%d reports %s as %s, but the tree has %s", operation->number,
			    label, get_string(outcome, "id"), id ? id : "no such task");
	} else if (has_error(outcome, ZKQ_EINVAL) || has_error(outcome, ZKQ_EKEYREUSED)) {
		VIOLATION(operation->library, "L%d rejects the valid task %s: %s", operation->number, label,
		    get_string(json_object_get(outcome, "error"), "message"));
	} else if (!has_error(outcome, ZKQ_EUNKNOWN) && !get_string(definition, "idempotency_key")) {
		operation_denies(operation, label);
	}
}

static void
check_tasks(struct operation *operation, int error, const json_t *reply)
{
	const json_t *items = json_object_get(reply, "items"), *task;
	size_t i;

	json_array_foreach (json_object_get(operation->request, "tasks"), i, task)
		check_outcome(operation, task, items ? json_array_get(items, i) : reply);
}

static void
check_job(struct operation *operation, int error, const json_t *reply)
{
	check_outcome(operation, json_object_get(operation->request, "job"), reply);
}

/* Adds the fields that both a task and a job can have. */
static void
draw_common_fields(const struct library *library, struct rng *rng, json_t *definition, int index)
{
	const struct known_task *other = tasks_pick(library, rng, NULL);

	put_format(definition, "name", "L%d-%d", library->operation_count, index);
	if (odds(rng, 25))
		put_string(definition, "idempotency_key", get_string(definition, "name"));
	if (odds(rng, 15))
		put_bool(definition, "hold", true);
	else if (odds(rng, 15))
		put_int(definition, "start_in", pick(rng, 1, 15));
	if (other && odds(rng, 20))
		put_value(definition, odds(rng, 70) ? "after" : "after_any", make_json("['%s']", other->id));
}

static json_t *
draw_task(struct rng *rng)
{
	return make_json("{'argv':['work']%s}", odds(rng, 30) ? ",'retries':1,'retry_delay':0.5" : "");
}

void
act_submit_tasks(struct library *library, struct program *program, struct rng *rng)
{
	json_t *request = json_object(), *tasks = put_value(request, "tasks", json_array());
	const int count = odds(rng, 50) ? 1 : (int)pick(rng, 2, 4);

	for (int i = 0; i < count; i++)
		draw_common_fields(library, rng, add_value(tasks, draw_task(rng)), i);
	operation_start(library, program, rng, "task.submit", request, check_tasks);
}

void
act_submit_job(struct library *library, struct program *program, struct rng *rng)
{
	json_t *request = json_object(), *job = put_value(request, "job", json_object());
	json_t *tasks = put_value(job, "tasks", json_array()), *first = add_value(tasks, draw_task(rng));

	draw_common_fields(library, rng, job, 0);
	put_string(first, "label", "first");
	/* Members with distant numbers are in different blocks, which take one transaction each. */
	put_string(first, "array", odds(rng, 50) ? "1-2" : "1,300,600");
	/* retry.c relies on each later stage waiting for the one before it. */
	for (int i = 1; i <= 2 && odds(rng, 50); i++)
		json_object_update_new(add_value(tasks, draw_task(rng)),
		    make_json("{'label':'%s','%s':['%s']}", i == 1 ? "second" : "third",
			odds(rng, 50) ? "after" : "after_any", i == 1 ? "first" : "second"));
	/* The simulated commands mostly fail with this code, so such a stage often has nothing to do. */
	if (library->chaos->swarm.skips && json_array_size(tasks) > 1)
		put_int(json_array_get(tasks, 1), "skip_on", 1);
	if (odds(rng, 25))
		put_bool(add_value(tasks, draw_task(rng)), "final", true);
	if (odds(rng, 30))
		put_int(job, "max_running", 1);
	if (odds(rng, 20))
		put_int(job, "max_fails", 0);
	operation_start(library, program, rng, "job.submit", request, check_job);
}

static bool
is_repeatable(const struct operation *operation)
{
	const json_t *tasks = json_object_get(operation->request, "tasks");

	if (json_array_size(tasks) == 1)
		return get_string(json_array_get(tasks, 0), "idempotency_key");
	return get_string(json_object_get(operation->request, "job"), "idempotency_key");
}

/* Repeats the last submission that has an idempotency key, which may still be running. */
void
act_submit_again(struct library *library, struct program *program, struct rng *rng)
{
	for (int i = library->operation_count - 1; i >= 0; i--) {
		const struct operation *earlier = library->operations[i];

		if (is_repeatable(earlier)) {
			operation_start(library, program, rng, earlier->method, json_deep_copy(earlier->request),
			    earlier->check);
			return;
		}
	}
}
