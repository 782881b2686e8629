/* SPDX-License-Identifier: Apache-2.0 */
/*
 * problems.c: gathers the facts for the list of problems, and has the method store.problems, which needs only a few.
 *
 * The rules of the core see only the snapshot, so this file then adds the names and causes that cost a read. That
 * happens before schedules and failures join the list, while every id in it is that of a task in the snapshot,
 * except for the ended task of FilesLeft.
 */
#include "config.h"

#include "lib/diagnosis/problems.h"

#include <assert.h>
#include <string.h>

#include "core/model/error_line.h"
#include "core/tree/class.h"
#include "core/tree/diagnose.h"
#include "core/tree/job.h"
#include "core/tree/queue.h"
#include "core/tree/task.h"
#include "lib/handle/connect.h"
#include "lib/handle/error.h"
#include "lib/handle/handle.h"
#include "lib/methods/cluster/queue.h"
#include "lib/methods/cluster/worker.h"
#include "lib/methods/schedule/list.h"
#include "lib/methods/view/row.h"
#include "lib/methods/view/schedules.h"
#include "lib/reader/refusal_text.h"
#include "lib/store_client/records.h"

/* The name and cause of a live task cost two round trips. In further problems, a task appears under its id. */
#define TASKS_NAMED_MAX 100

/* ---- facts ---- */

/* Turns a permission error into success, so that the diagnosis omits what the user may not read. */
static int
ignore_denial(struct zkq_call *call, int error)
{
	if (error != ZKQ_ENOAUTH)
		return error;

	json_object_clear(call->error);
	return ZKQ_OK;
}

static bool
is_selected_queue(const void *selected, const char *queue, uint32_t seg)
{
	return strcmp(selected, queue) == 0;
}

static int
read_facts(struct zkq_call *call, int schedules_max, struct diagnosis *diagnosis)
{
	struct tree_snapshot *snapshot = &diagnosis->list.snapshot;
	struct cluster_parts *parts = &diagnosis->parts;
	struct schedule_query query = { .queue = get_string(call->request, "queue"),
		.most = schedules_max,
		.history = RUNS_KEPT,
		.no_states = true };

	if (query.queue)
		snapshot->conf =
		    (struct observer_conf){ .segments_max = 1, .wants = is_selected_queue, .context = query.queue };
	int error = failures_load_with_snapshot(call, &diagnosis->failures, snapshot);
	if (error != ZKQ_OK)
		return error;

	query.tree = tree_snapshot_tree(snapshot);
	parts->workers = describe_workers(snapshot);
	diagnosis->all_workers = json_copy(parts->workers);
	error = describe_queues(call, snapshot, true, &parts->queues);
	if (error == ZKQ_OK)
		error = describe_dispatchers(call, &parts->dispatchers);
	if (error == ZKQ_OK)
		error = store_read_instances(call, &diagnosis->stores);
	if (error == ZKQ_OK)
		error = ignore_denial(call, describe_schedules(call, query, &parts->schedules));
	if (error == ZKQ_OK)
		error = ignore_denial(call, worker_add_down(call, diagnosis->all_workers));
	if (error != ZKQ_OK)
		return error;
	return ignore_denial(call, worker_add_drains(call, diagnosis->all_workers));
}

/* ---- names and causes, which the tree does not have ---- */

static const char *
describe_mismatch(struct arena *arena, const struct worker *workers, const struct task *task)
{
	struct place_worker *places = arena_alloc(arena, (HASH_COUNT(workers) + 1) * sizeof *places);
	int count = 0;

	for (const struct worker *worker = workers; worker; worker = worker->hh.next)
		places[count++] = worker->place;
	return refusal_text_mismatch(arena, places, count, &task->class->round.place);
}

static int
read_last_error(struct zkq_call *call, const struct task *task, struct problem *problem)
{
	const struct zk_reply *reply = call_get(call, task_retry_node(task), REC_RETRY);
	const struct rec_retry *retry = &reply->record.retry;
	const int error = call_await(call);

	if (!has_record(reply) || !retry->attempt_count)
		return error;

	const struct rec_attempt *last = &retry->attempts[retry->attempt_count - 1];

	if (attempt_error_line(last))
		problem->cause =
		    problem_error_text(&call->arena, attempt_error_line(last), last->has_exit ? last->exit_code : 0);
	return error;
}

static int
explain_task(struct diagnosis *diagnosis, struct problem *problem)
{
	struct zkq_call *call = diagnosis->list.call;
	const struct task *task = tree_snapshot_task(&diagnosis->list.snapshot, &problem->id);

	assert(task);
	const struct task *named = task->job && task->job->entry ? task->job->entry : task;
	json_auto_t *objects = json_array();
	const int error = list_given_tasks(&diagnosis->list, &named, 1, objects);

	if (error != ZKQ_OK)
		return error;
	if (!problem->subject)
		problem->subject = arena_string(&call->arena, get_string(json_array_get(objects, 0), "name"));
	if (problem->code == PROBLEM_SERVICE_CRASHING || problem->code == PROBLEM_NOTIFICATIONS_FAILING)
		return read_last_error(call, task, problem);
	if (!problem->since_ms)
		problem->since_ms = get_time(json_array_get(objects, 0), "submitted");
	if (problem->code == PROBLEM_NO_MATCH && !problem->cause)
		problem->cause =
		    describe_mismatch(&call->arena, tree_snapshot_tree(&diagnosis->list.snapshot)->workers, task);
	return ZKQ_OK;
}

/* Takes the cause from the largest group of failures whose last one was on the worker. */
static void
explain_failing_worker(struct arena *arena, json_t *groups, struct problem *problem)
{
	EACH_ITEM (group, groups) {
		const json_t *last = json_object_get(group, "last");

		if (!problem->cause && has_string(last, "worker", problem->subject) && get_string(last, "error_line"))
			problem->cause =
			    problem_error_text(arena, get_string(last, "error_line"), (int)get_int(last, "exit", 0));
	}
}

/* A worker that has restarted can be listed twice under one name, once as lost. */
static void
explain_lost_or_unhealthy(const json_t *workers, struct problem *problem)
{
	const bool lost = problem->code == PROBLEM_WORKER_LOST;

	EACH_ITEM (worker, workers) {
		if (!has_string(worker, "name", problem->subject) || has_string(worker, "state", "lost") != lost)
			continue;
		problem->cause = get_string(worker, "unhealthy_reason");
		problem->since_ms = lost ? get_time(worker, "reported") : 0;
	}
}

static void
explain_object(const struct diagnosis *diagnosis, struct problem *problem)
{
	struct zkq_call *call = diagnosis->list.call;

	if (problem->code == PROBLEM_QUEUE_UNREADABLE) {
		problem->cause = arena_printf(&call->arena, "%s (%s)", problem->cause, error_key_advice(call->handle));
	} else if (problem->code == PROBLEM_QUEUE_PAUSED) {
		EACH_ITEM (queue, diagnosis->parts.queues)
			if (has_string(queue, "name", problem->subject))
				problem->cause = describe_pause(&call->arena, queue);
	} else if (problem->code == PROBLEM_WORKER_FAILING) {
		explain_failing_worker(&call->arena, json_object_get(diagnosis->failures.reply, "retried"), problem);
		explain_failing_worker(&call->arena, json_object_get(diagnosis->failures.reply, "groups"), problem);
	} else if (problem->code == PROBLEM_WORKER_UNHEALTHY || problem->code == PROBLEM_WORKER_LOST) {
		explain_lost_or_unhealthy(diagnosis->parts.workers, problem);
	}
}

static int
explain_problems(struct diagnosis *diagnosis, struct problem_list *list)
{
	int error = ZKQ_OK;
	int named = 0;

	for (struct problem *problem = list->first; problem && error == ZKQ_OK; problem = problem->next) {
		if (!problem->id.token[0] || problem->code == PROBLEM_FILES_LEFT) {
			explain_object(diagnosis, problem);
		} else if (named < TASKS_NAMED_MAX && call_sees_queue(diagnosis->list.call, problem->id.queue)) {
			named++;
			error = explain_task(diagnosis, problem);
		}
	}
	return error;
}

/* ---- the list ---- */

static void
diagnose_stores(struct problem_list *list, const json_t *stores)
{
	if (stores && json_array_size(stores) == 0)
		problem_add_store_down(list);
	EACH_ITEM (store, stores)
		if (get_string(store, "problem"))
			problem_add(list,
			    (struct problem){ .code = PROBLEM_STORE_FAILING,
				.subject = get_string_or(store, "address", "?"),
				.cause = get_string(store, "problem") });
}

/* The store has found these at its last scan, so some of the tasks may have started or ended since. */
static void
diagnose_input(struct problem_list *list, const struct tree_snapshot *snapshot, const json_t *queue)
{
	const json_t *missing = json_object_get(queue, "missing_input");
	struct problem problem = { .code = PROBLEM_SCHEDULE_INPUT_MISSING,
		.queue = get_string(queue, "name"),
		.cause = "the file store has lost some of its files",
		.effect = "its runs will fail; repeat its zkq cron set or zkq cron apply" };

	EACH_ITEM (name, json_object_get(missing, "schedules")) {
		problem.subject = json_string_value(name);
		if (problem.subject)
			problem_add(list, problem);
	}

	problem.code = PROBLEM_INPUT_MISSING;
	problem.subject = NULL;
	problem.effect = "it will fail; cancel it, and submit it with its files again";
	EACH_ITEM (text, json_object_get(missing, "tasks")) {
		if (!json_is_string(text) || !id_parse(json_string_value(text), &problem.id))
			continue;
		const struct task *task = tree_snapshot_task(snapshot, &problem.id);

		if (task && task->phase != TASK_CLAIMED)
			problem_add(list, problem);
	}
}

static void
add_duplicate(void *context, const struct zk_reply *reply)
{
	struct problem_list *list = context;

	if (has_record(reply))
		problem_add(list,
		    (struct problem){ .code = PROBLEM_WORKER_DUPLICATE,
			.subject = arena_string(list->arena, reply->node.worker),
			.since_ms = reply->stat.ctime_ms,
			.cause = worker_describe_duplicate(list->arena, &reply->record.worker),
			.effect = "it gets no tasks; give it another name in its zkq.conf, or stop it" });
}

static int
check_snapshot(struct diagnosis *diagnosis, struct problem_list *list)
{
	const struct tree *tree = tree_snapshot_tree(&diagnosis->list.snapshot);

	diagnose_daemons(list, tree);
	diagnose_stores(list, diagnosis->stores);
	if (!diagnosis->stores && tree->store_list)
		problem_add_store_down(list); /* tasks still need the store that has been reset */
	EACH_ITEM (queue, diagnosis->parts.queues) {
		diagnose_queue(list, tree, queue_find(tree, get_string(queue, "name")));
		diagnose_input(list, &diagnosis->list.snapshot, queue);
		problem_check_store_limit(list, get_string(queue, "name"), get_string(queue, "store_problem"));
	}

	EACH_ITEM (worker, diagnosis->all_workers)
		if (has_string(worker, "state", "down") && !json_object_get(worker, "drain"))
			problem_check_down_worker(list, get_string(worker, "name"), get_time(worker, "since"));

	struct zkq_call *call = diagnosis->list.call;
	const int error = ignore_denial(call, worker_read_duplicates(call, tree, add_duplicate, list));

	return error != ZKQ_OK ? error : explain_problems(diagnosis, list);
}

static void
report_incomplete(struct problem_list *list, const char *subject, const char *cause)
{
	problem_add(list, (struct problem){ .code = PROBLEM_INCOMPLETE, .subject = subject, .cause = cause });
}

int
diagnosis_run(struct zkq_call *call, int schedules_max, struct diagnosis *diagnosis)
{
	*diagnosis = (struct diagnosis){ .list.call = call, .problems = json_array() };
	int error = read_facts(call, schedules_max, diagnosis);
	struct problem_list list = { &call->arena, ensemble_clock_now(call->handle), NULL };
	json_t *schedules = diagnosis->parts.schedules;

	if (error == ZKQ_OK)
		error = check_snapshot(diagnosis, &list);
	if (error != ZKQ_OK)
		return error;
	if (schedules_max && json_array_size(schedules) > (size_t)schedules_max)
		report_incomplete(&list, "schedules", "there are so many that only zkq doctor reads them");
	else
		error = schedules_evaluate(call, &diagnosis->list.snapshot, schedules, &diagnosis->failures, &list);
	if (get_count(diagnosis->failures.reply, "unexamined"))
		report_incomplete(&list, "failures",
		    "some results are still being read, or permission to read them is denied");
	problem_check_failures(&list, diagnosis->failures.list, diagnosis->failures.count);
	problem_sort(&list);
	for (const struct problem *problem = list.first; problem; problem = problem->next)
		add_value(diagnosis->problems, describe_problem(&list, problem));
	return error;
}

void
diagnosis_free(struct diagnosis *diagnosis)
{
	json_decref(diagnosis->problems);
	json_decref(diagnosis->all_workers);
	json_decref(diagnosis->stores);
	open_failures_free(&diagnosis->failures);
	json_decref(diagnosis->parts.dispatchers);
	json_decref(diagnosis->parts.workers);
	json_decref(diagnosis->parts.queues);
	json_decref(diagnosis->parts.schedules);
	tree_snapshot_free(&diagnosis->list.snapshot);
}

/* ---- store.problems ---- */

static int
run_store_problems(struct zkq_call *call, const json_t *request)
{
	const char *queue = get_string(request, "queue");
	const struct zk_reply *space = call_get(call, node_of_queue(NODE_STOREKEYS, queue), REC_BYTES);
	struct problem_list list = { &call->arena, ensemble_clock_now(call->handle), NULL };
	json_auto_t *stores = NULL;
	const int error = store_read_instances(call, &stores);

	if (error != ZKQ_OK)
		return error;

	json_auto_t *usage = store_record_parse(space);
	json_t *problems = ensure_array(call->reply, "problems");

	diagnose_stores(&list, stores);
	problem_check_store_limit(&list, queue, get_string(usage, "problem"));
	for (const struct problem *problem = list.first; problem; problem = problem->next)
		add_value(problems, describe_problem(&list, problem));
	return ZKQ_OK;
}

const struct method method_store_problems = {
	.name = "store.problems",
	.params =
	    (const struct param[]){ { "queue", PARAM_STRING, .required = true, .check = check_queue_name }, { 0 } },
	.run = run_store_problems,
	.reads = true,
	.console = true,
};
