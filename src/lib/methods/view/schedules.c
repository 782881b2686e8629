/* SPDX-License-Identifier: Apache-2.0 */
/*
 * schedules.c: evaluates the runs of schedules, and implements the method schedule.list. The cursor of a schedule names
 * the tasks of its last runs; the snapshot has those that are live, and the others have results.
 */
#include "config.h"

#include "lib/methods/view/schedules.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/tree/claim.h"
#include "core/tree/job.h"
#include "core/tree/waiting.h"
#include "lib/methods/schedule/list.h"
#include "lib/methods/view/failures.h"
#include "lib/methods/view/row.h"
#include "lib/reader/describe.h"
#include "lib/reader/locate.h"

#define UPCOMING_MAX 10000
#define PAGE_SCHEDULES 100
/* A page ends early after this many runs, each of which costs a read and up to 80 bytes. */
#define PAGE_RUNS 1000
/* The runs of the last day are shown, but at least this many. */
#define RUNS_SHOWN_MIN 14
/* A run this recent without a result counts as waiting, even if its task is not found. */
#define NEW_RUN_MS 60000

struct evaluation {
	struct zkq_call *call;
	const struct tree_snapshot *snapshot;
	json_t *schedules;
	bool all_runs; /* otherwise only the runs since the last one that has ended without failing */
};

/* ---- runs: the elements of "last", the newest first ---- */

static json_t *
run_at(const json_t *schedule, size_t index)
{
	return get_element(schedule, "last", index);
}

static bool
has_runs(json_t *schedules)
{
	EACH_ITEM (schedule, schedules)
		if (run_at(schedule, 0))
			return true;
	return false;
}

static bool
is_missed(const json_t *run)
{
	return has_any(run, "state", "missed expired");
}

static bool
is_failed(const json_t *run)
{
	return has_any(run, "state", "failed timeout lost");
}

/* Sets the state of a run from the cursor and the snapshot. Returns false if its task has to be looked up. */
static bool
describe_known_run(const struct evaluation *evaluation, json_t *run)
{
	struct task_id id;

	if (!get_string(run, "id") || !id_parse(get_string(run, "id"), &id)) {
		const bool skipped = has_any(run, "reason_code", "Overlap Paused ClockSetBack");

		put_string(run, "state", skipped ? "skipped" : "missed");
		return true;
	}
	const struct task *task = tree_snapshot_task(evaluation->snapshot, &id);

	if (!task)
		return false;
	put_string(run, "state", task_state_word(waiting_state(task)));
	if (task->is_job && task->job)
		put_time(run, "started", task->job->started_ms);
	if (task->phase == TASK_CLAIMED && evaluation->all_runs)
		plan_exists(&evaluation->call->plan, 0, (uintptr_t)run, claim_node(task->aux.claim), false);
	return true;
}

/* Adds the runs of a schedule that are to be looked up next. Unless all runs are wanted, that is at most one. */
static void
find_unread_runs(const struct evaluation *evaluation, const json_t *schedule, json_t *unread)
{
	EACH_ITEM (run, json_object_get(schedule, "last")) {
		if (describe_known_run(evaluation, run))
			continue;
		if (!get_string(run, "state"))
			json_array_append(unread, run);
		if (!evaluation->all_runs && !is_failed(run) && !has_string(run, "state", "waiting"))
			return;
	}
}

static void
on_claim(void *context, const struct zk_reply *reply)
{
	if (reply->rc == RC_OK)
		put_time((json_t *)(uintptr_t)reply->arg, "started", reply->stat.ctime_ms);
}

static void
on_result(void *runs, const struct zk_reply *reply)
{
	json_auto_t *result = describe_ended(reply);

	copy_members(json_array_get(runs, reply->arg), result, "state started ended exit reason error_line");
}

static int
look_up_runs(struct zkq_call *call, json_t *runs)
{
	struct location *tasks = arena_alloc(&call->arena, json_array_size(runs) * sizeof *tasks);

	EACH_ITEM (run, runs)
		id_parse(get_string(run, "id"), &tasks[run_index].id);
	const int error = locate_tasks(call, tasks, (int)json_array_size(runs), REC_RESULT, on_result, runs);

	/* A task that is live was created after the snapshot was taken. */
	EACH_ITEM (run, runs) {
		const bool is_new = tasks[run_index].place == LOCATION_LIVE ||
		    get_time(run, "at") > ensemble_clock_now(call->handle) - NEW_RUN_MS;

		if (tasks[run_index].place != LOCATION_ENDED)
			put_string(run, "state", is_new ? "waiting" : "unknown");
	}
	return error;
}

static int
read_runs(struct evaluation *evaluation)
{
	for (;;) {
		json_auto_t *unread = json_array();

		EACH_ITEM (schedule, evaluation->schedules)
			find_unread_runs(evaluation, schedule, unread);
		int error = call_read(evaluation->call, on_claim, NULL);

		if (error == ZKQ_OK)
			error = look_up_runs(evaluation->call, unread);
		if (error != ZKQ_OK || evaluation->all_runs || json_array_size(unread) == 0)
			return error;
	}
}

/* Adds to each schedule why its newest live task waits. */
static void
find_reasons(void *context)
{
	const struct evaluation *evaluation = context;
	struct task_id id;

	EACH_ITEM (schedule, evaluation->schedules)
		EACH_ITEM (run, json_object_get(schedule, "last")) {
			if (!get_string(run, "id") || !id_parse(get_string(run, "id"), &id))
				continue;
			const struct task *task = tree_snapshot_task(evaluation->snapshot, &id);
			if (task)
				put_string(schedule, "reason",
				    reason_word(tree_snapshot_reason(evaluation->snapshot, task)));
			put_bool(schedule, "live", task != NULL);
			break;
		}
}

/* ---- problems ---- */

/* Returns the index of the newest run that was missed or has ended. The run may not exist. */
static size_t
find_outcome(const json_t *schedule)
{
	size_t index = 0;

	for (const json_t *run; (run = run_at(schedule, index)); index++)
		if (is_missed(run) || get_time(run, "ended") || has_string(run, "state", "unknown"))
			break;
	return index;
}

static void
on_dismissal(void *runs, const struct zk_reply *reply)
{
	put_bool(json_array_get(runs, reply->arg), "dismissed", reply->rc == RC_OK);
}

static int
read_dismissals(struct zkq_call *call, json_t *schedules)
{
	json_auto_t *runs = json_array();
	struct task_id id;

	EACH_ITEM (schedule, schedules)
		EACH_ITEM (run, json_object_get(schedule, "last"))
			if ((is_failed(run) || has_string(run, "state", "expired")) &&
			    id_parse(get_string(run, "id"), &id)) {
				plan_exists(&call->plan, 0, json_array_size(runs), node_label(&id, LABEL_DISMISSED),
				    false);
				json_array_append(runs, run);
			}
	return call_read(call, on_dismissal, runs);
}

static const char *
find_error(struct arena *arena, const struct open_failures *failures, const struct task_id *id, const json_t *run)
{
	const char *line = get_string(run, get_string(run, "error_line") ? "error_line" : "reason");

	/* The result of a job has no error line, but those of its members have. */
	for (int i = 0; i < failures->count; i++)
		if (task_id_is(&failures->list[i].job, id->queue, id->seg, id->token))
			return problem_error_text(arena, failures->list[i].line, failures->list[i].exit_code);
	return line ? problem_error_text(arena, line, (int)get_int(run, "exit", 0)) : get_string(run, "state");
}

/* Counts the runs that have failed in a row, of which index is the newest. */
static void
count_failed_runs(struct schedule_facts *facts, const json_t *schedule, size_t index)
{
	for (const json_t *run; (run = run_at(schedule, index)) && !get_bool(run, "dismissed"); index++)
		if (is_failed(run)) {
			facts->runs++;
			facts->since_ms = get_time(run, "at");
		} else if (get_string(run, "id")) {
			break;
		}
}

static struct schedule_facts
gather_facts(struct arena *arena, const json_t *schedule, const struct open_failures *failures)
{
	const size_t index = find_outcome(schedule);
	const json_t *run = run_at(schedule, index);
	struct schedule_facts facts = { .queue = get_string(schedule, "queue"),
		.name = get_string(schedule, "name"),
		.since_ms = get_time(schedule, "last_done"),
		.has_live_run = get_bool(schedule, "live"),
		.overdue = get_bool(schedule, "overdue") };

	if (get_bool(schedule, "paused")) {
		facts.state = SCHEDULE_IS_PAUSED;
		facts.since_ms = get_time(schedule, "paused_at");
		facts.cause = describe_pause(arena, schedule);
		facts.runs =
		    get_time(run_at(schedule, 0), "at") > facts.since_ms && !get_string(run_at(schedule, 0), "id");
	} else if (get_string(schedule, "invalid_reason")) {
		facts.state = SCHEDULE_IS_INVALID;
		facts.since_ms = get_time(schedule, "set");
		facts.cause = get_string(schedule, "invalid_reason");
	} else if (is_failed(run) && !get_bool(run, "dismissed") &&
	    id_parse(get_string(run, "id"), &facts.failed_run)) {
		facts.state = SCHEDULE_HAS_FAILED;
		facts.cause = find_error(arena, failures, &facts.failed_run, run);
		count_failed_runs(&facts, schedule, index);
	} else if (is_missed(run) && !get_bool(run, "dismissed")) {
		facts.state = SCHEDULE_HAS_MISSED;
		facts.since_ms = get_time(run, "at");
		facts.cause = get_string(run, get_string(run, "detail") ? "detail" : "reason");
	}
	return facts;
}

/* Removes the failures before the last success of the schedule, and that of a run that is reported as missed. */
static void
remove_past_failures(struct open_failures *failures, const json_t *schedule, const struct schedule_facts *facts)
{
	const int64_t until_ms = schedule_superseded_ms(schedule);

	for (int i = failures->count - 1; i >= 0; i--) {
		const struct failure_facts *failure = &failures->list[i];

		if (failure->schedule && failure->ended_ms <= until_ms && strcmp(failure->schedule, facts->name) == 0 &&
		    strcmp(failure->id.queue, facts->queue) == 0)
			failures->list[i] = failures->list[--failures->count];
	}
}

int
schedules_evaluate(struct zkq_call *call, const struct tree_snapshot *snapshot, json_t *schedules,
    struct open_failures *failures, struct problem_list *list)
{
	struct evaluation evaluation = { call, snapshot, schedules, false };
	int error = read_runs(&evaluation);

	if (error == ZKQ_OK)
		error = read_dismissals(call, schedules);
	if (error != ZKQ_OK)
		return error;
	if (has_runs(schedules))
		observer_evaluate(snapshot->observer, find_reasons, &evaluation);
	EACH_ITEM (schedule, schedules) {
		const struct schedule_facts facts = gather_facts(list->arena, schedule, failures);
		const struct problem *problem =
		    get_bool(schedule, "removed") ? NULL : problem_check_schedule(list, &facts);

		if (problem)
			put_value(schedule, "problem", describe_problem(list, problem));
		remove_past_failures(failures, schedule, &facts);
	}
	return ZKQ_OK;
}

/* ---- the method ---- */

/* Returns the seconds from the due time of a run to one of its times, or NULL. */
static json_t *
seconds_after_due(const json_t *run, const char *key)
{
	return get_time(run, key) ? json_integer((get_time(run, key) - get_time(run, "at")) / 1000) : NULL;
}

static json_t *
describe_brief(const json_t *schedule)
{
	json_t *item = copy_members(json_object(), schedule,
	    "name queue times zone paused size next upcoming_series problem reason");
	json_t *runs = put_value(item, "runs", json_array()), *durations = json_array();

	EACH_ITEM (run, json_object_get(schedule, "last")) {
		json_array_insert_new(runs, 0,
		    json_pack("[Io?o?ss?]", (json_int_t)(get_time(run, "at") / 1000), seconds_after_due(run, "started"),
			seconds_after_due(run, "ended"), get_string(run, "state"),
			get_string(run, get_string(run, "id") ? "id" : "reason_code")));
		if (has_string(run, "state", "done") && get_time(run, "started"))
			put_int(add_value(durations, json_object()), "ms",
			    get_time(run, "ended") - get_time(run, "started"));
	}
	sort_rows(durations, "ms");
	if (json_array_size(durations))
		put_ms(item, "usual_seconds",
		    get_count(json_array_get(durations, json_array_size(durations) / 2), "ms"));
	json_decref(durations);
	return copy_members(item, run_at(schedule, 0),
	    get_int(run_at(schedule, 0), "exit", 0) ? "exit detail" : "detail");
}

/* Returns a new array with the requested page, without the runs that are too old. */
static json_t *
take_page(struct zkq_call *call, json_t *schedules)
{
	const size_t count = (size_t)get_int(call->request, "count", PAGE_SCHEDULES);
	size_t next = (size_t)get_int(call->request, "offset", 0), total_runs = 0;
	json_t *page = json_array();
	int64_t attention = 0;

	/* Problems come first, then the schedules with a live task, then the others by their next run. */
	EACH_ITEM (schedule, schedules) {
		const int64_t severity = get_int(json_object_get(schedule, "problem"), "severity", 0);
		const int64_t next_ms = get_time(schedule, "next");

		attention += severity > 0;
		if (severity || get_bool(schedule, "live"))
			put_int(schedule, "rank", severity);
		else
			put_int(schedule, "rank", next_ms ? -next_ms : INT64_MIN);
	}
	sort_rows(schedules, "rank");
	for (; next < json_array_size(schedules) && json_array_size(page) < count && total_runs < PAGE_RUNS; next++) {
		json_t *schedule = add_value(page, json_incref(json_array_get(schedules, next)));
		json_t *runs = json_object_get(schedule, "last");

		for (size_t size; (size = json_array_size(runs)) > RUNS_SHOWN_MIN &&
		     get_time(json_array_get(runs, size - 1), "at") < ensemble_clock_now(call->handle) - 24 * HOUR_MS;)
			json_array_remove(runs, size - 1);
		total_runs += json_array_size(runs);
	}
	put_int(call->reply, "total", (int64_t)json_array_size(schedules));
	put_int(call->reply, "attention", attention);
	if (next < json_array_size(schedules))
		put_int(call->reply, "next_offset", (int64_t)next);
	return page;
}

static int
emit_brief(struct zkq_call *call, json_t *schedules)
{
	struct tree_snapshot snapshot = { 0 };
	struct open_failures failures = { 0 };
	struct problem_list problems = { &call->arena, ensemble_clock_now(call->handle), NULL };
	/* On a large cluster this reading is nearly all of the work, and only runs need it. */
	int error = has_runs(schedules) ? failures_load_with_snapshot(call, &failures, &snapshot) : ZKQ_OK;

	if (error == ZKQ_OK)
		error = schedules_evaluate(call, &snapshot, schedules, &failures, &problems);
	struct evaluation page = { call, &snapshot, take_page(call, schedules), true };
	if (error == ZKQ_OK)
		error = read_runs(&page);
	for (size_t i = 0; error == ZKQ_OK && i < json_array_size(page.schedules); i++)
		call_emit(call, describe_brief(json_array_get(page.schedules, i)));
	json_decref(page.schedules);
	open_failures_free(&failures);
	tree_snapshot_free(&snapshot);
	return error;
}

static int
run_list(struct zkq_call *call, const json_t *request)
{
	const bool brief = get_bool(request, "brief");
	const struct schedule_query query = {
		.queue = get_string(request, "queue"),
		.name = get_string(request, "name"),
		.upcoming = (int)get_count(request, "upcoming"),
		.history = brief ? RUNS_KEPT : (int)get_int(request, "history", 1),
		.no_states = brief,
		.upcoming_series = brief,
	};
	json_t *items;

	if (!brief && (get_count(request, "count") || get_int(request, "offset", 0)))
		return call_fail(call, ZKQ_EREQUEST, "count and offset: require brief");
	int error = describe_schedules(call, query, &items);
	if (error == ZKQ_OK && query.name && json_array_size(items) == 0)
		error = fail_no_schedule(call, query.name);
	if (error == ZKQ_OK && brief)
		error = emit_brief(call, items);
	for (size_t i = 0; !brief && i < json_array_size(items); i++)
		call_emit(call, json_incref(json_array_get(items, i)));
	json_decref(items);
	return error;
}

const struct method method_schedule_list = {
	.name = "schedule.list",
	.params =
	    (const struct param[]){
		{ "brief", .type = PARAM_BOOLEAN, .console = true },
		{ "count", PARAM_INTEGER, .min = 1, .max = PAGE_SCHEDULES, .console = true },
		{ "history", PARAM_INTEGER, .max = RUNS_KEPT },
		{ "name", PARAM_STRING, .check = check_worker_name },
		{ "offset", PARAM_INTEGER, .max = INT32_MAX, .console = true },
		{ "queue", PARAM_STRING, .check = check_queue_name },
		{ "upcoming", PARAM_INTEGER, .max = UPCOMING_MAX },
		{ 0 },
	    },
	.run = run_list,
	.reads = true,
	.items = true,
};
