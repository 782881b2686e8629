/* SPDX-License-Identifier: Apache-2.0 */
/*
 * problems.c: derives the problems and the advice of cluster.overview.
 */
#include "config.h"

#include "lib/diagnosis/problems.h"

#include <string.h>

#include "core/tree/class.h"
#include "core/tree/condition.h"
#include "core/tree/queue.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"
#include "lib/handle/loop.h"
#include "lib/methods/view/row.h"
#include "lib/methods/view/workers.h"
#include "lib/reader/failure_index.h"
#include "lib/reader/refusal_text.h"

#define PROBLEMS_MAX 20
/* Tasks of one name keep failing if this many have failed alike since the last success. */
#define FAILURES_MIN 3
/* The name of every script that was sent without one, so it does not identify a piece of work. */
#define UNNAMED_SCRIPT "script"
#define DOCTOR_INTERVAL_MS 300000
/* While a finding is shown as a problem, the doctor runs more often, so that the repair shows soon. */
#define DOCTOR_RECHECK_MS 60000
/* Findings of cluster.doctor that are ignored, because this file derives the same problems from newer facts. */
#define OWN_FINDINGS \
	" NoLeader NoWorker NoWorkerAvailable WorkerLost WorkerUnhealthy WorkerFailing QueueUnserved " \
	"QueueWorkersUnavailable TasksMatchNoWorker QueueUnreadable ScheduleInvalid ScheduleOverdue NoSession "
/* The warnings of these checks, or with these codes, describe the setup rather than an incident. They are advice. */
#define SETUP_WARNINGS " version words session connections requests quorum output colocated access open DataInTmp "

/* ---- tasks ---- */

/* Schedules and jobs are evaluated as a whole, so this leaves out their tasks. */
static void
add_failing_tasks(const struct cluster_facts *facts, json_t *problems)
{
	EACH_ITEM (group, json_object_get(facts->failures, "groups")) {
		const json_t *last = json_object_get(group, "last");
		const char *name = get_string(last, "name");

		if (!name || strcmp(name, UNNAMED_SCRIPT) == 0 || get_int(group, "name_count", 0) != 1 ||
		    get_int(group, "schedule_count", 0) || json_object_get(last, "member"))
			continue;
		const int64_t count = get_int(group, "count", 0);
		if (count < FAILURES_MIN)
			continue;
		json_t *row = add_value(problems,
		    problem_new(PROBLEM_ALWAYS_FAILS, "task", name, get_time(group, "first"), "%s (%lld tasks)",
			describe_failure(&facts->call->arena, last, NULL), (long long)count));
		copy_members(row, last, "id queue");
		copy_members(row, group, "command action");
	}
}

static const char *
describe_mismatch(const struct cluster_facts *facts, const struct stuck_tasks *stuck)
{
	struct arena *arena = &facts->call->arena;
	const struct worker *all = tree_snapshot_tree(facts->snapshot)->workers;
	struct place_worker *places = arena_alloc(arena, (HASH_COUNT(all) + 1) * sizeof *places);
	const char *to = condition_bound_worker(stuck->first);
	int count = 0;

	if (to)
		return arena_printf(arena, "It must run on worker %s, which cannot accept it", to);
	if (stuck->reason != REASON_NO_MATCH)
		return "Its requirements cannot be read";
	for (const struct worker *worker = all; worker; worker = worker->hh.next)
		places[count++] = worker->place;
	return refusal_text_mismatch(arena, places, count, &stuck->first->class->round.place);
}

static void
add_stuck_tasks(const struct cluster_facts *facts, json_t *problems)
{
	EACH_ITEM (task, facts->stuck_objects) {
		const struct stuck_tasks *stuck = &facts->stuck[task_index];
		const char *id = get_string(task, "id"), *name = get_string(task, "name");
		const bool unserved = stuck->reason == REASON_NO_WORKER || stuck->reason == REASON_DRAINING;
		const bool single = stuck->count == 1 && !stuck->first->job;
		const long long count = stuck->count;
		json_t *row;

		if (unserved && !condition_bound_worker(stuck->first))
			row = problem_new(PROBLEM_QUEUE_UNSERVED, "queue", get_string(task, "queue"),
			    get_time(task, "submitted"), "%lld task%s waiting; %s", count, count == 1 ? " is" : "s are",
			    reason_remedy(stuck->reason));
		else
			row = problem_new(PROBLEM_NO_MATCH, "task", name ? name : id, get_time(task, "submitted"),
			    "%s%s", describe_mismatch(facts, stuck),
			    single ? ". Start a suitable worker, or cancel and resubmit the task"
				   : arena_printf(&facts->call->arena, " (%lld task%s)", count, plural_s(count)));
		copy_members(add_value(problems, row), task, "id queue");
		PUT_COMMAND(row, "zkq", single && !unserved ? "cancel" : "explain", id);
		if (single && !unserved)
			put_action(row, "task.cancel", json_pack("{s[s]}", "ids", id), 1);
	}
}

/* ---- workers and queues ---- */

/*
 * Returns whether a problem already reports tasks or a schedule of this queue as failing. That explains both the
 * failures on a worker and the dead letters of the queue.
 */
static bool
has_failing_tasks(json_t *problems, const char *queue)
{
	EACH_ITEM (row, problems)
		if ((has_string(row, "code", "AlwaysFails") || has_string(row, "code", "ScheduleFailed")) &&
		    has_string(row, "queue", queue))
			return true;
	return false;
}

/*
 * Returns whether the queue has at least as many healthy workers as workers on which its tasks keep failing. Only then
 * do the failures point to the workers.
 */
static bool
fails_alone(const struct cluster_facts *facts, const char *queue)
{
	int healthy = 0, failing = 0;

	EACH_ITEM (worker, facts->parts.workers)
		if (has_string(worker, "failing", queue))
			failing++;
		else
			healthy += has_string(worker, "state", "up") &&
			    contains_string(json_object_get(worker, "queues"), queue);
	return healthy >= failing;
}

/* Returns the last failure of the largest group that ended on the worker, or NULL. */
static const json_t *
find_failure_on(const json_t *failures, const char *key, const char *worker)
{
	EACH_ITEM (group, json_object_get(failures, key))
		if (has_string(json_object_get(group, "last"), "worker", worker))
			return json_object_get(group, "last");
	return NULL;
}

/* Returns a new row, or NULL. */
static json_t *
find_worker_problem(const struct cluster_facts *facts, json_t *problems, const json_t *worker)
{
	const char *name = get_string(worker, "name"), *queue = get_string(worker, "failing");
	const long long claims = get_int(worker, "claims", 0);

	if (has_string(worker, "state", "lost"))
		return problem_new(PROBLEM_WORKER_LOST, "worker", name, get_time(worker, "reported"),
		    "It has lost its connection with %lld task%s; check its machine", claims, plural_s(claims));
	if (json_object_get(worker, "drain"))
		return NULL;
	if (has_string(worker, "state", "unhealthy"))
		return problem_new(PROBLEM_WORKER_UNHEALTHY, "worker", name, 0,
		    "It takes no tasks: %s. Drain it until it is repaired", get_string(worker, "unhealthy_reason"));
	if (!queue || !has_string(worker, "state", "up") || has_failing_tasks(problems, queue) ||
	    !fails_alone(facts, queue))
		return NULL;
	const json_t *failure = find_failure_on(facts->failures, "retried", name);
	failure = failure ? failure : find_failure_on(facts->failures, "groups", name);
	return problem_new(PROBLEM_WORKER_FAILING, "worker", name, 0, "Tasks of queue %s fail only on this worker%s%s",
	    queue, failure ? ": " : "", failure ? describe_failure(&facts->call->arena, failure, NULL) : "");
}

/* One row names the last worker that went down, because a shrinking cluster may have many. A drain shows intent. */
static void
add_down_workers(const struct cluster_facts *facts, json_t *problems)
{
	const json_t *last = NULL;
	int others = -1;

	EACH_ITEM (worker, facts->parts.workers) {
		if (!has_string(worker, "state", "down") || json_object_get(worker, "drain") ||
		    get_time(worker, "since") < ensemble_clock_now(facts->call->handle) - FAILURES_PERIOD_MS)
			continue;
		others++;
		if (get_time(worker, "since") > get_time(last, "since"))
			last = worker;
	}
	if (!last)
		return;
	json_t *row = problem_new(PROBLEM_WORKER_DOWN, "worker", get_string(last, "name"), get_time(last, "since"),
	    "%sStart it again, or dismiss it with zkq worker remove",
	    others ? arena_printf(&facts->call->arena, "%d other worker%s also went down. ", others, plural_s(others))
		   : "");
	put_worker_step(add_value(problems, row), last);
}

static void
add_queue(const struct cluster_facts *facts, json_t *problems, const json_t *queue)
{
	const char *name = get_string(queue, "name");
	const long long waiting = get_int(queue, "waiting", 0) + get_int(queue, "inbox", 0);
	const long long dead = get_int(queue, "dead", 0);
	const int64_t paused_ms = get_time(queue, "paused_at");
	json_t *row;

	if (get_bool(queue, "paused") && !get_time(queue, "paused_until") &&
	    (waiting || ensemble_clock_now(facts->call->handle) > paused_ms + FORGOTTEN_MS)) {
		row = add_value(problems,
		    problem_new(PROBLEM_QUEUE_PAUSED, "queue", name, paused_ms,
			"%s, with no resume time; %lld task%s waiting", describe_pause(&facts->call->arena, queue),
			waiting, waiting == 1 ? " is" : "s are"));
		PUT_COMMAND(row, "zkq", "queue", "resume", name);
		put_action(row, "queue.resume", json_pack("{ss}", "queue", name), 0);
	}
	if (dead && !has_failing_tasks(problems, name)) {
		row = add_value(problems,
		    problem_new(PROBLEM_DEAD_LETTERS, "queue", name, 0,
			"%lld task%s failed permanently; retry them, or remove them with zkq discard", dead,
			dead == 1 ? " was" : "s were"));
		PUT_COMMAND(row, "zkq", "retry", "--failed", "-s", "dead", "-Q", name);
		put_action(row, "task.retry", json_pack("{ss s[s]}", "queue", name, "states", "dead"), dead);
	}
	if (get_string(queue, "unreadable"))
		PUT_COMMAND(add_value(problems,
				problem_new(PROBLEM_QUEUE_UNREADABLE, "queue", name, 0,
				    "Permission denied for %s, so the totals are incomplete; %s",
				    get_string(queue, "unreadable"), facts->call->handle->key_advice)),
		    "zkq", "doctor");
}

/*
 * Returns whether the problem is a missed run, and a task of that schedule, such as one started by hand, is running
 * now.
 */
static bool
is_made_up(const struct cluster_facts *facts, const json_t *problem)
{
	EACH_ITEM (task, facts->running)
		if (has_string(problem, "code", "ScheduleMissed") &&
		    has_string(task, "schedule", get_string(problem, "subject")) &&
		    has_string(task, "queue", get_string(problem, "queue")))
			return true;
	return false;
}

/* ---- cluster.doctor ---- */

static bool
is_among(const char *words, const char *word)
{
	const char *found = strstr(words, word);

	while (found && (found[-1] != ' ' || found[strlen(word)] != ' '))
		found = strstr(found + 1, word);
	return found != NULL;
}

static bool
has_code(json_t *rows, const char *code)
{
	EACH_ITEM (row, rows)
		if (has_string(row, "code", code))
			return true;
	return false;
}

static void
on_doctor_ended(void *context, int error, json_t *reply)
{
	struct zkq *handle = context;
	int64_t interval_ms = error == ZKQ_OK ? DOCTOR_INTERVAL_MS : DOCTOR_RECHECK_MS;

	json_decref(handle->findings);
	handle->findings = json_array();
	EACH_ITEM (finding, json_object_get(reply, "items")) {
		const bool is_error = has_string(finding, "level", "error");
		const char *code = get_string(finding, "code");

		if ((!is_error && !has_string(finding, "level", "warning")) || is_among(OWN_FINDINGS, code) ||
		    has_code(handle->findings, code))
			continue;
		json_t *row = add_value(handle->findings,
		    problem_new(is_error ? PROBLEM_DOCTOR_ERROR : PROBLEM_DOCTOR_WARNING, "cluster",
			get_string(finding, "object"), 0, "%s: %s. Next step: %s", get_string(finding, "object"),
			get_string(finding, "value"), get_string(finding, "next")));
		PUT_COMMAND(copy_members(row, finding, "code"), "zkq", "doctor");
		if (!is_error &&
		    (is_among(SETUP_WARNINGS, get_string(finding, "check")) || is_among(SETUP_WARNINGS, code)))
			put_string(row, "level", "advice");
		else
			interval_ms = DOCTOR_RECHECK_MS;
	}
	handle->doctor_due_ms = link_now_ms() + interval_ms;
	loop_notify_watchers(handle);
}

static void
start_doctor(const struct zkq_call *call)
{
	struct zkq *handle = call->handle;
	struct zkq_call *doctor;

	if (link_now_ms() < handle->doctor_due_ms ||
	    call->start_call(handle, "cluster.doctor", json_pack("{sb}", "dry_run", true), NULL, on_doctor_ended,
		handle, &doctor) != ZKQ_OK)
		return;
	doctor->watched = true;
	handle->doctor_due_ms = NEVER;
}

void
problems_describe(const struct cluster_facts *facts)
{
	struct zkq_call *call = facts->call;
	json_t *summary = json_object_get(call->reply, "summary"), *problems = json_array(), *advice = json_array();

	if (get_int(summary, "dispatchers", 0) == 0)
		PUT_COMMAND(add_value(problems,
				problem_new(PROBLEM_NO_LEADER, "cluster", "dispatcher", 0,
				    "Running tasks continue and new ones are accepted, but none starts")),
		    "sudo", "systemctl", "start", "zkq-dispatcher");
	if (get_int(summary, "workers", 0) == 0)
		PUT_COMMAND(add_value(problems,
				problem_new(PROBLEM_NO_WORKER, "cluster", "worker", 0,
				    "Start one on each machine that is to run tasks")),
		    "sudo", "systemctl", "start", "zkq-worker");
	else
		add_stuck_tasks(facts, problems);
	EACH_ITEM (schedule, facts->parts.schedules)
		if (!is_made_up(facts, json_object_get(schedule, "problem")))
			json_array_append(problems, json_object_get(schedule, "problem"));
	add_failing_tasks(facts, problems);
	EACH_ITEM (queue, facts->parts.queues)
		add_queue(facts, problems, queue);
	EACH_ITEM (worker, facts->parts.workers) {
		json_t *row = find_worker_problem(facts, problems, worker);

		if (row)
			put_worker_step(add_value(problems, row), worker);
	}
	add_down_workers(facts, problems);
	EACH_ITEM (row, call->handle->findings)
		json_array_append(has_string(row, "level", "advice") ? advice : problems, row);
	sort_rows(problems, "severity");
	put_int(summary, "problems", (int64_t)json_array_size(problems));
	put_rows(call->reply, "problems", problems, PROBLEMS_MAX);
	put_rows(call->reply, "advice", advice, PROBLEMS_MAX);
	if (call->watched)
		start_doctor(call);
}
