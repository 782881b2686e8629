/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The methods that change existing tasks. The rules:
 *
 *     - Each named task gets exactly one item.
 *     - What an item reports, such as cancelled, held, released or not found, was true during the call.
 *     - "requested" is true only if the request was stored, and false only if it never will be.
 */
#include <string.h>

#include "parts.h"

#define MOVES_PER_READ 3
#define READ_ROUND_TRIPS 15 /* about as many as a list or an export takes */

void
requests_on_created(struct library *library, const struct change *change, const struct node *node)
{
	json_t *request = parse_blob(change->blob);
	struct operation *operation = operation_of_label(library, get_string(request, "reason"));
	char token[TOKEN_MAX + 1], id[PATH_BUFFER];

	for (const char *at = NULL; invariant_asked(node, change->blob, &at, token);) {
		snprintf(id, sizeof id, "%s.%u.%s", node->queue, node->seg, token);
		struct known_task *task = tasks_find(library, id);

		if (operation)
			operation_wrote(operation, token, change->path);
		if (task && json_object_get(request, "hold")) {
			task->hold_request_zxids[1] = task->hold_request_zxids[0];
			task->hold_request_zxids[0] = ensemble_zxid(library->cluster->ensemble);
		}
	}
	json_decref(request);
}

/* Returns what the item wrongly reports, or NULL. */
static const char *
find_false_report(const struct operation *operation, const struct known_task *task, const json_t *item)
{
	const struct task_id *id = &task->parsed;
	const int priority = (int)get_int(operation->request, "priority", -1);
	const bool complete = !json_object_get(item, "error") && !get_bool(item, "pending");

	if (get_bool(item, "cancelled") && task->end != STATE_CANCELLED)
		return "cancelled";
	if (get_bool(item, "held") && !fact_was(&task->held, true, operation))
		return "held";
	/* The leader drops a release that a later request supersedes. */
	if (complete && strcmp(operation->method, "task.release") == 0 &&
	    task->hold_request_zxids[1] <= operation->start_zxid && !fact_was(&task->held, false, operation))
		return "not held";
	if (get_bool(item, "changed") && priority >= 0 && !task->is_job &&
	    !invariant_had_priority(operation->library->cluster->invariant, id->queue, id->seg, id->token, priority))
		return "changed";
	if (get_bool(item, "dismissed") && !task->dismissed.changed_zxid && !tasks_is_removed(task))
		return "dismissed";
	if (has_error(item, ZKQ_EENDED) && !task->end)
		return "ended";
	/* For a job, this error also means that the method applies to none of its members. */
	if (has_error(item, ZKQ_ENOENT) && !task->is_job && !tasks_is_removed(task))
		return "not found";
	if (get_bool(item, "requested") && get_string(operation->request, "reason") &&
	    !json_object_get(operation->written, id->token) && !task->end && !get_bool(item, "held"))
		return "requested";
	return NULL;
}

static void
check_task(struct operation *operation, const struct known_task *task, int error, const json_t *items)
{
	const json_t *item;
	int count = 0;
	size_t i;

	json_array_foreach (items, i, item) {
		if (!has_string(item, "id", task->id))
			continue;
		const char *report = find_false_report(operation, task, item);

		count++;
		if (report)
			VIOLATION(operation->library, "L%d (%s) wrongly reports task %s as %s", operation->number,
			    operation->method, task->id, report);
		/* A request about a task that has ended has no effect, whether it was stored or not. */
		if (json_is_false(json_object_get(item, "requested")) && !task->end)
			operation_denies(operation, task->parsed.token);
	}
	if (error == ZKQ_EUNREACHABLE)
		operation_denies(operation, task->parsed.token);
	/* The members of a job may get items in its place. */
	if (count > 1 || (error == ZKQ_OK && count == 0 && !task->is_job))
		VIOLATION(operation->library, "L%d (%s) has %d items for task %s", operation->number, operation->method,
		    count, task->id);
}

static void
check_request(struct operation *operation, int error, const json_t *reply)
{
	const json_t *id;
	size_t i;

	json_array_foreach (json_object_get(operation->request, "ids"), i, id)
		check_task(operation, tasks_find(operation->library, json_string_value(id)), error,
		    json_object_get(reply, "items"));
}

static bool
is_live(const struct known_task *task)
{
	return !task->end;
}

static bool
is_held(const struct known_task *task)
{
	return task->held.value;
}

static bool
is_open_failure(const struct known_task *task)
{
	return task->end == STATE_FAILED && task->has_result.value && !task->dismissed.value;
}

static bool
are_related(const struct known_task *a, const struct known_task *b)
{
	return a == b || a->job == b || b->job == a;
}

void
act_request(struct library *library, struct program *program, struct rng *rng)
{
	static const struct {
		const char *method, *request;
		bool (*wanted)(const struct known_task *task);
	} rows[] = {
		{ "task.cancel", "{'reason':''}", is_live },
		{ "task.cancel", "{'reason':'','brief':true}", is_live },
		{ "task.cancel", "{'reason':'','no_wait':true}", is_live },
		{ "task.hold", "{'reason':''}", is_live },
		{ "task.hold", "{'reason':''}", is_live },
		{ "task.release", "{}", is_held },
		{ "task.release", "{}", is_held },
		{ "task.update", "{'priority':2}", is_live },
		{ "task.update", "{'priority':8}", is_live },
		{ "task.update", "{'start_at':'now','no_deps':true}", is_live },
		{ "task.update", "{'time_limit':30}", is_live },
		{ "task.migrate", "{'to':'w1','wait':true}", is_live },
		{ "task.signal", "{'signal':'USR1'}", is_live },
		{ "task.dismiss", "{}", is_open_failure },
	};
	const size_t row = rng_below(rng, sizeof rows / sizeof *rows);
	const struct known_task *first = tasks_pick(library, rng, rows[row].wanted);
	const struct known_task *second = tasks_pick(library, rng, NULL);

	if (!first)
		return;
	json_t *request = make_json("%s", rows[row].request);
	json_t *ids = put_value(request, "ids", make_json("['%s']", first->id));

	if (!are_related(first, second) && odds(rng, 50))
		add_string(ids, second->id);
	if (get_string(request, "reason"))
		put_format(request, "reason", "L%d", library->operation_count);
	operation_start(library, program, rng, rows[row].method, request, check_request);
}

static void
on_move_due(void *context, void *object, uint64_t seed)
{
	struct library *library = context;
	struct rng rng = rng_of(seed, 'm', 0);
	struct program *program = &library->users[pick(&rng, 0, USERS - 1)];
	const struct known_task *task = tasks_pick(library, &rng, odds(&rng, 50) ? is_open_failure : is_held);

	if (!task || !program_is_running(program))
		return;
	json_t *request = make_json("{'ids':['%s']}", task->id);

	if (!is_open_failure(task))
		put_int(request, "priority", pick(&rng, 1, PRIORITY_MAX));
	operation_start(library, program, &rng, is_open_failure(task) ? "task.dismiss" : "task.update", request,
	    check_request);
}

void
requests_disturb_read(struct library *library, struct rng *rng)
{
	struct agenda *agenda = &library->cluster->agenda;
	const int64_t read_us = READ_ROUND_TRIPS * library->cluster->conf.ensemble.latency_us;

	for (int i = 0; i < MOVES_PER_READ; i++)
		agenda_at(agenda, agenda->now_us + pick(rng, 0, read_us), on_move_due, library, NULL, rng_next(rng));
}
