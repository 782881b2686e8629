/* SPDX-License-Identifier: Apache-2.0 */
/*
 * workers.c: expands "all_workers" into one task for each suitable worker.
 */
#include "config.h"

#include "lib/methods/job/workers.h"

#include <stdlib.h>
#include <string.h>

#include "codec/hash.h"
#include "core/tree/match.h"
#include "core/util/alloc.h"
#include "lib/definition/definition.h"
#include "lib/handle/connect.h"
#include "lib/methods/cluster/worker.h"
#include "lib/methods/task/submit.h"

struct selection {
	struct zkq_call *call;
	struct tree_snapshot snapshot;
	struct place_class class;
	const char *tag; /* the tag for this job's drains; NULL = it drains no workers */
	/* {"name"} for each selected worker; with "down", "unavailable", or a "reason" if it cannot get a task */
	json_t *found;
};

/* ---- the task ---- */

/*
 * Rejects options that allow a second attempt. In a rolling run, which visits a limited number of workers at a time,
 * the next worker would begin while this one's task is not finished.
 */
static int
check_single_attempt(struct zkq_call *call, const struct task_spec *spec)
{
	const char *field = NULL;

	if (spec->policy.retries)
		field = "retries";
	else if (spec->placing.preemptible)
		field = "preemptible";
	else if (spec->mode == MODE_OVERLAP)
		field = "mode";

	if (!field)
		return ZKQ_OK;
	return submit_reject(call,
	    arena_printf(&call->arena,
		"%s: not possible in a rolling run, which starts the task once on each worker; "
		"continue a failed run with zkq retry",
		field));
}

/* Validates the task, and sets it to fail instead of being requeued if its worker is lost. */
static int
prepare_task(struct selection *selection, const char *queue, const json_t *job, json_t *task)
{
	struct zkq_call *call = selection->call;
	char *text = xcheck(json_dumps(task, JSON_COMPACT | JSON_SORT_KEYS));
	const uint64_t hash = text_hash(text, strlen(text));
	struct task_spec spec;
	const char *why;
	const bool valid = task_decode(&call->arena, text, strlen(text), &spec, &why);

	free(text);
	if (get_string(task, "on") || json_object_get(task, "array") || json_object_get(task, "items"))
		return submit_reject(call, "all_workers: cannot be combined with on, array or items");
	if (!valid)
		return submit_reject(call, why);
	if (get_string(task, "on_lost") && spec.on_lost != ON_LOST_FAIL)
		return submit_reject(call,
		    "on_lost: a task for one worker fails when that worker is lost; leave it out");
	if (spec.restart)
		return submit_reject(call,
		    "restart: a service moves between workers, so it cannot be bound to each of them; "
		    "omit one of the two");
	/* Unlike the task's own placing, that of its class includes the secrets and the image. */
	const char *class_text = class_text_of(&call->arena, &spec);
	struct record record;
	record_decode(&call->arena, REC_CLASS, class_text, strlen(class_text), &record, &why);
	place_class_init(&selection->class, queue, &record.class.placing);
	/* The tag depends only on the task, so the same command continues with the workers that it left drained. */
	if (get_bool(job, "drained"))
		selection->tag = arena_printf(&call->arena, "%016llx", (unsigned long long)hash);
	put_string(task, "drain", selection->tag);
	put_string(task, "on_lost", "fail");
	if (!get_count(job, "max_running"))
		return ZKQ_OK;
	put_string(task, "mode", "at-most-once");
	return check_single_attempt(call, &spec);
}

/* ---- the workers ---- */

/* Returns a new element of selection->found, or NULL if where or not_on exclude the worker. */
static json_t *
select_worker(struct selection *selection, const char *name, const struct labels *labels)
{
	const struct place_class *class = &selection->class;

	for (int i = 0; i < class->placing.not_on_count; i++)
		if (strcmp(class->placing.not_on[i], name) == 0)
			return NULL;
	if (class->where.count && !where_holds(&class->where, labels))
		return NULL;
	return add_value(selection->found, json_pack("{ss}", "name", name));
}

static void
leave_out(json_t *item, const char *reason)
{
	put_string(item, "reason_code", "NoMatch");
	put_string(item, "reason", reason);
}

static void
add_running(struct selection *selection, const struct worker *worker, const struct rec_drain *drain)
{
	struct arena *arena = &selection->call->arena;
	const char *unhealthy = tree_snapshot_unhealthy(&selection->snapshot, worker), *what = NULL;
	const enum refusal refusal = place_match(&selection->class, &worker->place, &what);
	const bool own_drain = selection->tag && drain->tag && strcmp(drain->tag, selection->tag) == 0;
	json_t *item = select_worker(selection, worker->name, &worker->labels);

	if (!item)
		return;
	if (refusal == REFUSAL_QUEUE)
		leave_out(item, arena_printf(arena, "not serving queue %s", selection->class.queue));
	else if (refusal == REFUSAL_FEATURE)
		leave_out(item, arena_printf(arena, "not configured for %.*s", (int)strcspn(what, ","), what));
	else if (refusal != REFUSAL_NONE)
		leave_out(item, arena_printf(arena, "too small (%s)", what));
	else if (worker->draining && !own_drain)
		put_string(item, "unavailable", "draining");
	else if (unhealthy)
		put_format(item, "unavailable", "unhealthy (%s)", unhealthy);
}

static bool
serves_queue(const struct rec_worker *worker, const char *queue)
{
	for (int i = 0; i < worker->queue_count; i++)
		if (strcmp(worker->queues[i], queue) == 0)
			return true;
	return false;
}

static void
add_remembered(void *context, const struct zk_reply *entry)
{
	const char *name = entry->node.worker;
	struct selection *selection = context;
	struct labels labels;

	if (!has_record(entry) || match_worker(tree_snapshot_tree(&selection->snapshot), name))
		return;
	labels_of(name, &entry->record.worker, &labels);
	json_t *item = select_worker(selection, name, &labels);
	/* Its member fails unless the worker returns, so the job cannot succeed without it. */
	if (item && serves_queue(&entry->record.worker, selection->class.queue))
		put_bool(item, "down", true);
	else if (item)
		leave_out(item, arena_printf(&selection->call->arena, "not serving queue %s", selection->class.queue));
}

static int
find_workers(struct selection *selection)
{
	int error = call_connect(selection->call);

	if (error == ZKQ_OK)
		error = tree_snapshot_load(selection->call, &selection->snapshot);
	if (error != ZKQ_OK)
		return error;
	const struct tree *tree = tree_snapshot_tree(&selection->snapshot);
	for (const struct worker *worker = tree->workers; worker; worker = worker->hh.next) {
		const struct snapshot_record *record = tree_snapshot_record(&selection->snapshot, worker);

		if (record && worker == match_worker(tree, worker->name))
			add_running(selection, worker, &record->drain);
	}
	return worker_read_roster(selection->call, NULL, add_remembered, selection);
}

/* node9 comes before node10. Workers that are down come last, so that they do not stop a rolling run early. */
static int
compare_names(const void *a, const void *b)
{
	const json_t *one = *(json_t *const *)a, *other = *(json_t *const *)b;
	const int order = get_bool(one, "down") - get_bool(other, "down");

	return order ? order : strverscmp(get_string(one, "name"), get_string(other, "name"));
}

/* The member for a draining or unhealthy worker could wait forever, and leaving it out would hide a missed worker. */
static int
check_available(const struct selection *selection)
{
	struct arena *arena = &selection->call->arena;
	const char *names = NULL, *states = NULL;

	EACH_ITEM (item, selection->found) {
		const char *name = get_string(item, "name"), *state = get_string(item, "unavailable");

		if (!state)
			continue;
		names = names ? arena_printf(arena, "%s,%s", names, name) : name;
		states = arena_printf(arena, "%sworker %s is %s; ", states ? states : "", name, state);
	}
	if (!names)
		return ZKQ_OK;
	return call_fail(selection->call, ZKQ_ENOENT, "%sresume or repair %s, or add --not-on=%s", states,
	    strchr(names, ',') ? "them" : "it", names);
}

static int
add_tasks(struct selection *selection, json_t *job)
{
	struct zkq_call *call = selection->call;
	const size_t count = json_array_size(selection->found);
	json_t **sorted = arena_alloc(&call->arena, (count + 1) * sizeof *sorted);
	json_t *tasks = put_value(job, "tasks", json_array());
	json_t *names = put_value(call->reply, "workers", json_array());
	json_t *left_out = put_value(call->reply, "left_out", json_array());

	for (size_t i = 0; i < count; i++)
		sorted[i] = json_array_get(selection->found, i);
	qsort(sorted, count, sizeof *sorted, compare_names);
	for (size_t i = 0; i < count; i++) {
		const char *name = get_string(sorted[i], "name");

		if (get_string(sorted[i], "reason")) {
			add_value(left_out, json_incref(sorted[i]));
			continue;
		}
		if (get_bool(sorted[i], "down"))
			add_value(ensure_array(call->reply, "warnings"),
			    json_pack("{ss so}", "code", "WorkerDown", "message",
				json_sprintf("worker %s is down, so the job fails unless it returns in time; "
					     "to leave it out, use --not-on=%s",
				    name, name)));
		add_string(names, name);
		add_value(tasks, json_pack("{ss}", "on", name));
	}
	if (json_array_size(tasks))
		return ZKQ_OK;
	put_string(call->error, "hint", "see 'zkq worker list --all -o name,state,queues,labels'");
	if (count == 0)
		return call_fail(call, ZKQ_ENOENT, "no worker %s",
		    selection->class.where.count ? "matches" : "is running");
	return call_fail(call, ZKQ_ENOENT, "no worker can run the task: %s is %s%s", get_string(sorted[0], "name"),
	    get_string(sorted[0], "reason"),
	    count > 1 ? arena_printf(&call->arena, ", and %zu more are excluded", count - 1) : "");
}

static int
expand_job(struct zkq_call *call, const char *queue, json_t *job, json_t *earlier)
{
	const json_t *tasks = json_object_get(job, "tasks");

	if (json_array_size(tasks) != 1 || !json_is_object(json_array_get(tasks, 0)))
		return submit_reject(call, "all_workers: the job must have exactly one task");
	struct selection selection = { .call = call, .snapshot.conf.no_queues = true, .found = json_array() };
	json_t *task = definition_complete(json_object_get(job, "defaults"), json_array_get(tasks, 0));
	json_auto_t *own = json_object();

	put_value(job, "defaults", task);
	int error = prepare_task(&selection, queue, job, task);
	json_object_set(job, "tasks", earlier);
	if (error == ZKQ_OK && !earlier)
		error = find_workers(&selection);
	if (error == ZKQ_OK && !earlier)
		error = check_available(&selection);
	if (error == ZKQ_OK && !earlier)
		error = add_tasks(&selection, job);
	/* In the defaults, fields such as on_fail would apply to the job. */
	definition_move_job_fields(task, own);
	EACH_ITEM (each, error == ZKQ_OK ? json_object_get(job, "tasks") : NULL)
		json_object_update(each, own);
	tree_snapshot_free(&selection.snapshot);
	json_decref(selection.found);
	return error;
}

int
job_expand_workers(struct zkq_call *call, const char *queue, json_t *job, json_t *earlier)
{
	int error = ZKQ_OK;

	if (get_bool(job, "all_workers"))
		error = expand_job(call, queue, job, earlier);
	else if (get_bool(job, "drained"))
		error = submit_reject(call, "drained: requires all_workers");
	json_object_del(job, "all_workers");
	json_object_del(job, "drained");
	return error;
}
