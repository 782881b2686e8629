/* SPDX-License-Identifier: Apache-2.0 */
/*
 * overview.c: the method cluster.overview. All of its figures come from one snapshot, through the functions that
 * task.list, queue.list and worker.list use.
 *
 * The slow checks of cluster.doctor are the exception. A watch starts them as a call of their own, and later overviews
 * show the findings that this call leaves in the handle.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/tree/class.h"
#include "core/tree/condition.h"
#include "core/tree/job.h"
#include "core/tree/queue.h"
#include "core/tree/segment.h"
#include "core/tree/waiting.h"
#include "lib/diagnosis/doctor.h"
#include "lib/diagnosis/problems.h"
#include "lib/diagnosis/task_list.h"
#include "lib/handle/connect.h"
#include "lib/handle/handle.h"
#include "lib/handle/loop.h"
#include "lib/methods/view/progress.h"
#include "lib/methods/view/row.h"
#include "lib/methods/view/workers.h"
#include "lib/reader/describe.h"
#include "lib/reader/list.h"

/* These limits keep the reply below 100 kB. */
#define RUNNING_MAX 12
#define ROWS_MAX 50
/* The checks of cluster.doctor probe every server and worker, so a watch runs them seldom. */
#define DOCTOR_INTERVAL_MS 300000
/* While a finding is shown as a problem, the doctor runs more often, so that the repair shows soon. */
#define DOCTOR_RECHECK_MS 60000

/* The tasks that wait for one reason. */
struct waiting {
	int64_t count;
	const struct task *first;
	bool several_queues;
	int64_t next_ms; /* the end of the shortest delay */
};

struct overview {
	struct zkq_call *call;
	struct diagnosis facts;
	struct waiting waiting[REASONS];
	const struct task *running[RUNNING_MAX]; /* the largest first */
	int running_count;                       /* including those that are not kept */
	json_t *manual; /* rows for what users have set by hand: holds, pauses, limits and drains */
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

/* Inserts the task into the sorted array, from which the lowest rank drops out when it is full. */
static void
add_running(struct overview *overview, const struct task *task)
{
	int at = MIN(overview->running_count, RUNNING_MAX);

	overview->running_count++;
	for (; at > 0 && running_rank(overview->running[at - 1]) < running_rank(task); at--)
		if (at < RUNNING_MAX)
			overview->running[at] = overview->running[at - 1];
	if (at < RUNNING_MAX)
		overview->running[at] = task;
}

static void
add_waiting(struct overview *overview, const struct task *task)
{
	const struct tree_snapshot *snapshot = &overview->facts.list.snapshot;
	const enum reason reason =
	    waiting_is_prefetched(task) ? REASON_NOT_STARTED : observer_reason(snapshot->observer, task);
	const int64_t until_ms = reason == REASON_DELAYED ? tree_snapshot_delayed_until(snapshot, task) : 0;
	struct waiting *waiting = &overview->waiting[reason];

	if (waiting->count++ == 0)
		waiting->first = task;
	waiting->several_queues |= waiting->first->segment->queue != task->segment->queue;
	if (until_ms && (!waiting->next_ms || until_ms < waiting->next_ms))
		waiting->next_ms = until_ms;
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
	plan_get(&overview->call->plan, 0, json_array_size(overview->manual), node_hold(id.queue, id.seg, id.token),
	    REC_REMARK, false);
	json_t *row = add_manual(overview, "Held", id.queue);
	put_int(row, "count", count);
	if (holds == 1) {
		PUT_COMMAND(row, "zkq", "release", text);
		put_action(row, "task.release", json_pack("{s[s]}", "ids", text), count);
	} else {
		PUT_COMMAND(row, "zkq", "release", "-Q", id.queue);
		put_action(row, "task.release", json_pack("{ss}", "queue", id.queue), count);
	}
}

static void
on_hold(void *rows, const struct zk_reply *reply)
{
	json_t *row = json_array_get(rows, reply->arg);

	if (!has_record(reply))
		return;
	put_string(row, "by", reply->record.remark.by);
	put_string(row, "reason", reply->record.remark.reason);
	put_time(row, "since", reply->stat.ctime_ms);
}

static void
examine_queue(struct overview *overview, const struct queue *queue)
{
	const struct task *first_held = NULL;
	int64_t holds = 0;
	int64_t held = 0;

	for (const struct segment *segment = queue->segments; segment; segment = segment->hh.next)
		for (uint32_t i = 0; i < segment->task_count; i++) {
			const struct task *task = segment->tasks[i];
			const enum task_state state = waiting_state(task);
			const bool is_member = task->job && !task->is_job;
			const bool runs =
			    (state == STATE_RUNNING && !waiting_is_prefetched(task)) || state == STATE_STOPPING;

			/* Waiting members count one by one, but running ones appear only as their job. */
			if (!task->is_job && !runs)
				add_waiting(overview, task);
			else if (!is_member)
				add_running(overview, task);

			if (state != STATE_HELD || !condition_holds(task) || is_member)
				continue;
			if (!first_held)
				first_held = task;
			holds++;
			held += task->job ? task->job->live - task->job->claimed : 1;
		}
	if (holds)
		add_holds(overview, first_held, holds, held);
}

static void
examine_tasks(void *context)
{
	struct overview *overview = context;

	for (const struct queue *queue = tree_snapshot_tree(&overview->facts.list.snapshot)->queues; queue;
	     queue = queue->hh.next)
		if (!queue->gone && call_sees_queue(overview->call, queue->name))
			examine_queue(overview, queue);
}

/* ---- the tables ---- */

static int
put_running(struct overview *overview)
{
	struct zkq_call *call = overview->call;
	const int count = MIN(overview->running_count, RUNNING_MAX);
	json_t *rows = put_value(call->reply, "running", json_array());
	struct job_info job = { 0 };
	json_auto_t *tasks = json_array();
	int error = list_given_tasks(&overview->facts.list, overview->running, count, tasks);

	EACH_ITEM (task, tasks) {
		json_t *row =
		    add_value(rows, copy_members(json_object(), task, "id name queue started message worker schedule"));

		copy_members(row, json_object_get(task, "job"), "max_running");
		put_time(row, "started", get_time(task, "claimed"));
		if (error != ZKQ_OK)
			continue;
		error = put_progress(call, row, task, &job);
		/* A job that has just ended keeps its row until the next reading. */
		if (error == ZKQ_ENOENT)
			error = ZKQ_OK;
	}

	put_int(call->reply, "running_more", overview->running_count - count);
	job_info_free(&job);
	return error;
}

static void
put_waiting(struct overview *overview, int64_t inbox)
{
	json_t *rows = put_value(overview->call->reply, "waiting", json_array());

	overview->waiting[waiting_in_inbox(tree_snapshot_tree(&overview->facts.list.snapshot))].count += inbox;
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
		if (waiting->several_queues)
			continue;
		put_string(row, "queue", id.queue);
		/* A task with named limits may be waiting for one of those instead. */
		if (reason == REASON_LIMIT && queue->limit && !waiting->first->class->round.place.placing.limit_count)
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
	json_t *rows = json_array();
	json_t *row;

	EACH_ITEM (queue, overview->facts.parts.queues) {
		const char *name = get_string(queue, "name");

		add_value(rows,
		    copy_members(json_object(), queue,
			"name waiting held running unstarted paused oldest unreadable share"));
		if (get_bool(queue, "paused")) {
			row = add_manual(overview, "QueuePaused", name);
			put_pause(row, queue);
			PUT_COMMAND(row, "zkq", "queue", "resume", name);
			put_action(row, "queue.resume", json_pack("{ss}", "queue", name), 0);
		}
		if (get_count(queue, "max_running")) {
			row = add_manual(overview, "QueueLimit", name);
			put_int(row, "count", get_count(queue, "max_running"));
			put_time(row, "since", get_time(queue, "changed"));
			PUT_COMMAND(row, "zkq", "queue", "set", "--max-running", "0", name);
			put_action(row, "queue.set", json_pack("{ss si}", "queue", name, "max_running", 0), 0);
		}
	}

	sort_rows(rows, "running");
	sort_rows(rows, "waiting");
	put_rows(overview->call->reply, "queues", rows, ROWS_MAX);
}

static void
put_manual(struct overview *overview)
{
	const struct cluster_parts *parts = &overview->facts.parts;
	json_t *row;

	EACH_ITEM (schedule, parts->schedules)
		if (get_bool(schedule, "paused")) {
			row = add_manual(overview, "SchedulePaused", get_string(schedule, "name"));
			put_pause(row, schedule);
			put_schedule_step(row, get_string(schedule, "queue"), get_string(schedule, "name"), "resume");
		}
	for (const struct snapshot_limit *limit = overview->facts.list.snapshot.limits; limit; limit = limit->hh.next) {
		row = add_manual(overview, "Limit", limit->name);
		put_int(row, "count", limit->max);
		put_string(row, "by", limit->by);
		put_time(row, "since", limit->mtime_ms);
		PUT_COMMAND(row, "zkq", "limit", "remove", limit->name);
		put_action(row, "limit.remove", json_pack("{ss}", "name", limit->name), 0);
	}

	EACH_ITEM (worker, overview->facts.all_workers)
		if (json_object_get(worker, "drain")) {
			row = add_manual(overview, "Drain", get_string(worker, "name"));
			put_int(row, "count", get_count(worker, "claims"));
			copy_members(row, json_object_get(worker, "drain"), "by reason since");
			put_worker_step(row, worker);
		}
	put_rows(overview->call->reply, "manual", json_incref(overview->manual), ROWS_MAX);
}

/* ---- problems ---- */

/* Returns a new row like that of describe_problem(). A warning about the setup gets the level "advice". */
static json_t *
describe_finding(const json_t *finding)
{
	const bool is_error = has_string(finding, "level", "error");
	const int ranks_like = is_error ? PROBLEM_NO_WORKER : PROBLEM_INCOMPLETE;
	json_t *row = json_pack("{ss}", "kind", "cluster");

	copy_members(row, finding, "code level check");
	put_int(row, "severity", PROBLEM_CODES - ranks_like);
	put_string(row, "subject", get_string(finding, "object"));
	put_format(row, "title", "Problem with %s", get_string(finding, "object"));
	put_format(row, "detail", "%s; %s", get_string(finding, "value"), get_string(finding, "next"));
	PUT_COMMAND(row, "zkq", "doctor");
	if (!is_error && get_bool(finding, "setup"))
		put_string(row, "level", "advice");
	return row;
}

/* Keeps one row for each code of an error or a warning. */
static void
on_doctor_ended(void *context, int error, json_t *reply)
{
	struct zkq *handle = context;
	int64_t interval_ms = error == ZKQ_OK ? DOCTOR_INTERVAL_MS : DOCTOR_RECHECK_MS;
	json_auto_t *codes = json_pack("{sb}", "NoSession", true); /* the watch itself reports an outage */

	json_decref(handle->findings);
	handle->findings = json_array();
	EACH_ITEM (finding, json_object_get(reply, "items")) {
		const char *code = get_string(finding, "code");

		if (has_string(finding, "check", "problems"))
			continue; /* each overview has a newer list */
		if (!has_any(finding, "level", "error warning") || get_bool(codes, code))
			continue;
		put_bool(codes, code, true);

		const json_t *row = add_value(handle->findings, describe_finding(finding));
		if (!has_string(row, "level", "advice"))
			interval_ms = DOCTOR_RECHECK_MS;
	}

	handle->doctor_due_ms = link_now_ms() + interval_ms;
	loop_notify_watchers(handle);
}

static void
start_doctor(const struct zkq_call *call)
{
	struct zkq *handle = call->handle;

	if (link_now_ms() < handle->doctor_due_ms || handle->closing)
		return;
	struct zkq_call *doctor = method_start(handle, &method_cluster_doctor, json_pack("{sb}", "dry_run", true), NULL,
	    on_doctor_ended, handle);
	doctor->watched = true;
	handle->doctor_due_ms = NEVER;
}

/* Adds the common list, and what the last run of cluster.doctor in the background has found beyond it. */
static void
put_problems(struct zkq_call *call, json_t *problems, json_t *summary)
{
	json_t *advice = json_array();

	EACH_ITEM (row, call->handle->findings)
		json_array_append(has_string(row, "level", "advice") ? advice : problems, row);
	sort_rows(problems, "severity");
	put_int(summary, "problems", (int64_t)json_array_size(problems));
	put_rows(call->reply, "problems", json_incref(problems), ROWS_MAX);
	put_rows(call->reply, "advice", advice, ROWS_MAX);
	if (call->watched)
		start_doctor(call);
}

/* ---- the method ---- */

static json_t *
describe_totals(const struct diagnosis *facts)
{
	json_t *summary = json_object();
	int64_t slots = 0;
	double used = 0;

	summarize_parts(summary, &facts->parts, NULL);
	EACH_ITEM (worker, facts->parts.workers) {
		slots += get_count(worker, "slots");
		used += get_real(worker, "slots_used");
	}

	put_int(summary, "slots", slots);
	put_real(summary, "slots_used", used);
	json_object_set(summary, "failed", json_object_get(facts->failures.reply, "tasks"));
	json_object_set(summary, "failed_unexamined", json_object_get(facts->failures.reply, "unexamined"));
	return summary;
}

static int
describe_cluster(struct overview *overview)
{
	struct zkq_call *call = overview->call;
	json_t *summary = put_value(call->reply, "summary", describe_totals(&overview->facts));

	observer_evaluate(overview->facts.list.snapshot.observer, examine_tasks, overview);
	int error = call_read(call, on_hold, overview->manual);
	if (error == ZKQ_OK)
		error = put_running(overview);
	if (error != ZKQ_OK)
		return error;

	put_waiting(overview, get_count(summary, "inbox"));
	put_queues(overview);
	put_manual(overview);
	put_problems(call, overview->facts.problems, summary);
	return ZKQ_OK;
}

static int
run_overview(struct zkq_call *call, const json_t *request)
{
	struct overview overview = { .call = call, .manual = json_array() };
	int error = diagnosis_run(call, SCHEDULES_EXAMINED, &overview.facts);

	if (error == ZKQ_OK)
		error = describe_cluster(&overview);
	json_decref(overview.manual);
	diagnosis_free(&overview.facts);
	return error;
}

const struct method method_cluster_overview = {
	.name = "cluster.overview",
	.run = run_overview,
	.reads = true,
	.console = true,
};
