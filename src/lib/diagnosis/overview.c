/* SPDX-License-Identifier: Apache-2.0 */
/*
 * overview.c: the method cluster.overview. All of its figures come from one snapshot, through the functions that
 * task.list, queue.list and worker.list use.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "core/tree/class.h"
#include "core/tree/condition.h"
#include "core/tree/job.h"
#include "core/tree/queue.h"
#include "core/tree/segment.h"
#include "core/tree/waiting.h"
#include "lib/diagnosis/problems.h"
#include "lib/methods/cluster/queue.h"
#include "lib/methods/cluster/worker.h"
#include "lib/methods/schedule/list.h"
#include "lib/methods/view/failures.h"
#include "lib/methods/view/progress.h"
#include "lib/methods/view/row.h"
#include "lib/methods/view/schedules.h"
#include "lib/methods/view/workers.h"
#include "lib/reader/describe.h"
#include "lib/reader/list.h"

/* These limits keep the reply below 100 kB. */
#define RUNNING_MAX 12
#define ROWS_MAX 50
/* More schedules than this are only counted, because each takes two watches and three reads. */
#define SCHEDULES_MAX 1000

/* The tasks that wait for one reason. */
struct waiting {
	int64_t count;
	const struct task *first;
	bool several_queues;
	int64_t next_ms; /* the end of the shortest delay */
};

struct overview {
	struct cluster_facts facts;
	struct task_list list;
	struct waiting waiting[REASONS];
	const struct task *running[RUNNING_MAX]; /* the largest first */
	int running_count;                       /* including those that are not kept */
	json_t *manual;
};

static struct task_id
id_of(const struct task *task)
{
	return task_id_of(task->segment->queue->name, task->segment->seg, task->token);
}

/* ---- a pass over all live tasks ---- */

/* Jobs that have started come first, then running tasks, and then the other jobs. */
static int64_t
running_rank(const struct task *task)
{
	const struct job *job = task->job;

	if (!job)
		return 0;
	return job->started_ms ? job->record.size : job->record.size - JOB_SIZE_MAX - 1;
}

static void
add_running(struct overview *overview, const struct task *task)
{
	int at = overview->running_count < RUNNING_MAX ? overview->running_count : RUNNING_MAX;

	overview->running_count++;
	for (; at > 0 && running_rank(overview->running[at - 1]) < running_rank(task); at--)
		if (at < RUNNING_MAX)
			overview->running[at] = overview->running[at - 1];
	if (at < RUNNING_MAX)
		overview->running[at] = task;
}

static void
add_stuck(struct cluster_facts *facts, const struct task *task, enum reason reason)
{
	struct stuck_tasks *stuck = facts->stuck;
	const bool unserved = reason != REASON_NO_MATCH && reason >= REASON_NO_WORKER && task->phase != TASK_BOUND;

	for (; stuck < facts->stuck + facts->stuck_count; stuck++)
		if (stuck->reason == reason &&
		    (unserved ? stuck->first->class->queue == task->class->queue : stuck->first->class == task->class))
			break;
	if (stuck == facts->stuck + STUCK_MAX)
		return;
	if (stuck->count++ == 0)
		facts->stuck[facts->stuck_count++] = (struct stuck_tasks){ task, reason, 1 };
}

static void
add_waiting(struct overview *overview, const struct task *task)
{
	const struct tree_snapshot *snapshot = &overview->list.snapshot;
	const enum reason reason = observer_reason(snapshot->observer, task);
	const int64_t until_ms = reason == REASON_DELAYED ? tree_snapshot_delayed_until(snapshot, task) : 0;
	struct waiting *waiting = &overview->waiting[reason];

	if (waiting->count++ == 0)
		waiting->first = task;
	waiting->several_queues |= waiting->first->segment->queue != task->segment->queue;
	if (until_ms && (!waiting->next_ms || until_ms < waiting->next_ms))
		waiting->next_ms = until_ms;
	/*
	 * Record tasks that need an operator. For a task that is pinned to a worker, a drain does not count, because a
	 * rolling run drains the worker of its next member by itself.
	 */
	if (reason >= REASON_CLASS_UNKNOWN && reason <= (task->phase == TASK_BOUND ? REASON_NO_MATCH : REASON_DRAINING))
		add_stuck(&overview->facts, task, reason);
}

static json_t *
add_manual(struct overview *overview, const char *code, const char *subject)
{
	return add_value(overview->manual, json_pack("{ss ss}", "code", code, "subject", subject));
}

/*
 * Adds a row for the count held tasks of a queue, and plans the read of the first one's hold, which has its author and
 * reason. holds counts a job once, whereas count includes its members.
 */
static void
add_holds(struct overview *overview, const struct task *first, int64_t holds, int64_t count)
{
	const struct task_id id = id_of(first);
	char text[ID_MAX + 1];

	id_write(&id, text);
	plan_get(&overview->list.call->plan, 0, json_array_size(overview->manual),
	    node_hold(id.queue, id.seg, id.token), REC_REMARK, false);
	json_t *row = add_manual(overview, "Held", id.queue);
	put_int(row, "count", count);
	PUT_COMMAND(row, "zkq", "release", holds == 1 ? text : "-Q", holds == 1 ? NULL : id.queue);
	put_action(row, "task.release",
	    holds == 1 ? json_pack("{s[s]}", "ids", text) : json_pack("{ss}", "queue", id.queue), count);
}

static void
on_hold(void *rows, const struct zk_reply *reply)
{
	json_t *row = json_array_get(rows, reply->arg);

	if (reply->rc != RC_OK || reply->bad)
		return;
	put_string(row, "by", reply->record.remark.by);
	put_string(row, "reason", reply->record.remark.reason);
	put_time(row, "since", reply->stat.ctime_ms);
}

static void
examine_queue(struct overview *overview, const struct queue *queue)
{
	const struct task *first_held = NULL;
	int64_t holds = 0, held = 0;

	for (const struct segment *segment = queue->segments; segment; segment = segment->hh.next)
		for (uint32_t i = 0; i < segment->task_count; i++) {
			const struct task *task = segment->tasks[i];
			const enum task_state state = waiting_state(task);

			if (!task->is_job && state != STATE_RUNNING && state != STATE_STOPPING)
				add_waiting(overview, task);
			else if (task->is_job || !task->job)
				add_running(overview, task);
			if (state != STATE_HELD || !condition_holds(task) || (task->job && !task->is_job))
				continue;
			held += task->job ? task->job->live - task->job->claimed : 1;
			if (holds++ == 0)
				first_held = task;
		}
	if (holds)
		add_holds(overview, first_held, holds, held);
}

static void
examine_tasks(void *context)
{
	struct overview *overview = context;

	for (const struct queue *queue = tree_snapshot_tree(&overview->list.snapshot)->queues; queue;
	     queue = queue->hh.next)
		if (!queue->gone)
			examine_queue(overview, queue);
}

/* ---- the tables ---- */

static int
put_running(struct overview *overview)
{
	struct zkq_call *call = overview->list.call;
	const int count = overview->running_count < RUNNING_MAX ? overview->running_count : RUNNING_MAX;
	json_t *rows = put_value(call->reply, "running", json_array());
	struct job_info job = { 0 };
	int error = list_given_tasks(&overview->list, overview->running, count, overview->facts.running);

	EACH_ITEM (task, overview->facts.running) {
		json_t *row =
		    add_value(rows, copy_members(json_object(), task, "id name queue started message worker schedule"));

		copy_members(row, json_object_get(task, "job"), "max_running");
		put_time(row, "started", get_time(task, "claimed"));
		/* A job that has just ended keeps its row until the next reading. */
		if (error == ZKQ_OK && (error = put_progress(call, row, task, &job)) == ZKQ_ENOENT)
			error = ZKQ_OK;
	}
	put_int(call->reply, "running_more", overview->running_count - count);
	job_info_free(&job);
	return error;
}

static void
put_waiting(struct overview *overview, int64_t inbox)
{
	json_t *rows = put_value(overview->list.call->reply, "waiting", json_array());

	overview->waiting[waiting_in_inbox(tree_snapshot_tree(&overview->list.snapshot))].count += inbox;
	for (enum reason reason = 0; reason < REASONS; reason++) {
		const struct waiting *waiting = &overview->waiting[reason];

		if (!waiting->count)
			continue;
		json_t *row = add_value(rows, json_object());
		put_string(row, "reason", reason_word(reason));
		put_int(row, "count", waiting->count);
		/* The end of a retry delay is computed from two clocks, so its milliseconds vary. */
		put_time(row, "next", waiting->next_ms - waiting->next_ms % 1000);
		if (!waiting->first)
			continue;
		const struct task_id id = id_of(waiting->first);
		const struct round_queue *queue = &waiting->first->segment->queue->round;
		put_id(row, "id", &id);
		put_string(row, "queue", waiting->several_queues ? NULL : id.queue);
		if (reason == REASON_LIMIT && !waiting->several_queues && queue->limit &&
		    !waiting->first->class->round.place.placing.limit_count)
			put_int(row, "limit", queue->limit);
	}
	sort_rows(rows, "count");
}

static void
put_pause(json_t *row, const json_t *paused)
{
	put_string(row, "by", get_string(paused, "paused_by"));
	put_string(row, "reason", get_string(paused, "paused_reason"));
	put_time(row, "since", get_time(paused, "paused_at"));
	put_time(row, "until", get_time(paused, "paused_until"));
}

static void
put_queues(struct overview *overview)
{
	json_t *rows = json_array(), *row;

	EACH_ITEM (queue, overview->facts.parts.queues) {
		const char *name = get_string(queue, "name");

		add_value(rows,
		    copy_members(json_object(), queue, "name waiting held running dead paused oldest unreadable"));
		if (get_bool(queue, "paused")) {
			put_pause(row = add_manual(overview, "QueuePaused", name), queue);
			PUT_COMMAND(row, "zkq", "queue", "resume", name);
			put_action(row, "queue.resume", json_pack("{ss}", "queue", name), 0);
		}
		if (get_int(queue, "max_running", 0)) {
			put_int(row = add_manual(overview, "QueueLimit", name), "count",
			    get_int(queue, "max_running", 0));
			put_time(row, "since", get_time(queue, "changed"));
			PUT_COMMAND(row, "zkq", "queue", "set", "--max-running", "0", name);
			put_action(row, "queue.set", json_pack("{ss si}", "queue", name, "max_running", 0), 0);
		}
	}
	sort_rows(rows, "running");
	sort_rows(rows, "waiting");
	put_rows(overview->list.call->reply, "queues", rows, ROWS_MAX);
}

static void
put_manual(struct overview *overview)
{
	const struct cluster_parts *parts = &overview->facts.parts;
	json_t *row;

	EACH_ITEM (schedule, parts->schedules)
		if (get_bool(schedule, "paused")) {
			put_pause(row = add_manual(overview, "SchedulePaused", get_string(schedule, "name")), schedule);
			put_schedule_step(row, parts->schedules, schedule, "resume", true);
		}
	for (const struct snapshot_limit *limit = overview->list.snapshot.limits; limit; limit = limit->hh.next) {
		put_int(row = add_manual(overview, "Limit", limit->name), "count", limit->max);
		put_string(row, "by", limit->by);
		put_time(row, "since", limit->mtime_ms);
		PUT_COMMAND(row, "zkq", "limit", "remove", limit->name);
		put_action(row, "limit.remove", json_pack("{ss}", "name", limit->name), 0);
	}
	EACH_ITEM (worker, parts->workers)
		if (json_object_get(worker, "drain")) {
			put_int(row = add_manual(overview, "Drain", get_string(worker, "name")), "count",
			    get_int(worker, "claims", 0));
			put_worker_step(copy_members(row, json_object_get(worker, "drain"), "by reason since"), worker);
		}
	put_rows(overview->list.call->reply, "manual", json_incref(overview->manual), ROWS_MAX);
}

/* ---- the method ---- */

/* Turns a permission error into success, so that the overview omits what the user may not read. */
static int
ignore_denial(int error)
{
	return error == ZKQ_ENOAUTH ? ZKQ_OK : error;
}

static int
read_parts(struct cluster_facts *facts)
{
	struct zkq_call *call = facts->call;
	struct cluster_parts *parts = &facts->parts;
	const struct schedule_query query = { .most = SCHEDULES_MAX,
		.history = RUNS_KEPT,
		.no_states = true,
		.tree = tree_snapshot_tree(facts->snapshot) };
	json_t *summary = put_value(call->reply, "summary", json_object());
	int64_t slots = 0;
	double used = 0;

	parts->workers = describe_workers(facts->snapshot);
	int error = describe_queues(call, facts->snapshot, true, &parts->queues);
	if (error == ZKQ_OK)
		error = describe_dispatchers(call, &parts->dispatchers);
	if (error == ZKQ_OK)
		error = ignore_denial(describe_schedules(call, query, &parts->schedules));
	summarize_parts(summary, parts, NULL);
	EACH_ITEM (worker, parts->workers) {
		slots += get_int(worker, "slots", 0);
		used += get_real(worker, "slots_used");
	}
	put_int(summary, "slots", slots);
	put_real(summary, "slots_used", used);
	json_object_set(summary, "failed", json_object_get(facts->failures, "tasks"));
	json_object_set(summary, "failed_unexamined", json_object_get(facts->failures, "unexamined"));
	if (error == ZKQ_OK)
		error = ignore_denial(worker_add_down(call, parts->workers));
	if (error == ZKQ_OK)
		error = ignore_denial(worker_add_drains(call, parts->workers));
	if (error == ZKQ_OK && json_array_size(parts->schedules) <= SCHEDULES_MAX)
		error = schedules_evaluate(call, facts->snapshot, parts->schedules, facts->failures);
	return error;
}

static int
describe_cluster(struct overview *overview)
{
	struct cluster_facts *facts = &overview->facts;
	const struct task *stuck[STUCK_MAX];

	observer_evaluate(facts->snapshot->observer, examine_tasks, overview);
	int error = call_read(facts->call, on_hold, overview->manual);
	for (int i = 0; i < facts->stuck_count; i++) {
		const struct task *task = facts->stuck[i].first;

		stuck[i] = task->job && task->job->entry ? task->job->entry : task;
	}
	if (error == ZKQ_OK)
		error = list_given_tasks(&overview->list, stuck, facts->stuck_count, facts->stuck_objects);
	if (error == ZKQ_OK)
		error = put_running(overview);
	if (error != ZKQ_OK)
		return error;
	put_waiting(overview, get_int(json_object_get(facts->call->reply, "summary"), "inbox", 0));
	put_queues(overview);
	put_manual(overview);
	problems_describe(facts);
	return ZKQ_OK;
}

static int
run_overview(struct zkq_call *call, const json_t *request)
{
	struct overview overview = {
		.facts = { call, &overview.list.snapshot, .failures = json_object(), .running = json_array(),
		    .stuck_objects = json_array() },
		.list.call = call,
		.manual = json_array(),
	};
	int error = failures_load_with_snapshot(call, overview.facts.failures, &overview.list.snapshot);

	if (error == ZKQ_OK)
		error = read_parts(&overview.facts);
	if (error == ZKQ_OK)
		error = describe_cluster(&overview);
	cluster_parts_free(&overview.facts.parts);
	json_decref(overview.facts.failures);
	json_decref(overview.facts.running);
	json_decref(overview.facts.stuck_objects);
	json_decref(overview.manual);
	tree_snapshot_free(&overview.list.snapshot);
	return error;
}

const struct method method_cluster_overview = {
	.name = "cluster.overview",
	.run = run_overview,
	.reads = true,
	.console = true,
};
