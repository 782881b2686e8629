/* SPDX-License-Identifier: Apache-2.0 */
/*
 * schedules.c: evaluates the runs of schedules, and implements the method schedule.list. The table of a schedule has
 * the outcomes; the snapshot adds the states of unfinished tries, and the results add errors and durations.
 */
#include "config.h"

#include "lib/methods/view/schedules.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/describe.h"
#include "core/time/schedule.h"
#include "core/tree/claim.h"
#include "core/tree/job.h"
#include "core/tree/waiting.h"
#include "lib/methods/schedule/list.h"
#include "lib/methods/store/input.h"
#include "lib/methods/view/failures.h"
#include "lib/methods/view/row.h"
#include "lib/reader/describe.h"

#define UPCOMING_MAX 10000
#define HISTORY_MAX 10000
#define PAGE_SCHEDULES 100
/* A page ends early after this many runs, each of which costs a read and up to 80 bytes. */
#define PAGE_RUNS 1000
/* The runs of the last day are shown, but at least this many. */
#define RUNS_SHOWN_MIN 14
#define TIMES_SHOWN 3 /* in a problem */

struct evaluation {
	struct zkq_call *call;
	const struct tree_snapshot *snapshot;
	json_t *schedules;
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
is_failed(const json_t *run)
{
	return has_any(run, "state", "failed timeout lost");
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
	json_auto_t *result = reply->rc == RC_OK ? describe_ended(reply) : NULL;
	json_t *run = json_array_get(runs, reply->arg);

	copy_members(run, result, "state started ended exit reason error_line");
	/* A retry that has kept some members does not show how long a whole run takes. */
	if (get_count(json_object_get(result, "job"), "kept") > 0)
		put_bool(run, "partial", true);
}

/* Adds the facts from their results to runs that have ended. */
static int
look_up_runs(struct zkq_call *call, json_t *runs)
{
	struct task_id id;

	EACH_ITEM (run, runs)
		if (id_parse(get_string(run, "id"), &id))
			plan_get(&call->plan, 0, run_index, node_result(&id), REC_RESULT, false);
	return call_read(call, on_result, runs);
}

/* Adds the states of unfinished runs, and when each run started. */
static int
read_runs(const struct evaluation *evaluation)
{
	json_auto_t *ended = json_array();
	struct task_id id;

	EACH_ITEM (schedule, evaluation->schedules)
		EACH_ITEM (run, json_object_get(schedule, "last")) {
			if (!get_string(run, "id") || !id_parse(get_string(run, "id"), &id))
				continue;
			const struct task *task = tree_snapshot_task(evaluation->snapshot, &id);

			if (!task) {
				json_array_append(ended, run);
				continue;
			}
			put_string(run, "state", task_state_word(waiting_state(task)));
			if (task->is_job && task->job)
				put_time(run, "started", task->job->started_ms);
			if (task->phase == TASK_CLAIMED)
				plan_exists(&evaluation->call->plan, 0, (uintptr_t)run, claim_node(task->aux.claim),
				    false);
		}
	const int error = call_read(evaluation->call, on_claim, NULL);

	return error == ZKQ_OK ? look_up_runs(evaluation->call, ended) : error;
}

/* Adds to each schedule why its newest live task waits. */
static void
find_reasons(void *context)
{
	const struct evaluation *evaluation = context;
	struct task_id id;

	EACH_ITEM (schedule, evaluation->schedules)
		EACH_ITEM (text, json_object_get(schedule, "unfinished")) {
			const struct task *task = id_parse(json_string_value(text), &id)
			    ? tree_snapshot_task(evaluation->snapshot, &id)
			    : NULL;

			if (task)
				put_string(schedule, "reason",
				    reason_word(tree_snapshot_reason(evaluation->snapshot, task)));
			put_bool(schedule, "live", true);
		}
}

/* ---- problems ---- */

/* Returns the open failure that the problem of a schedule is about: the newest failed task, or else the newest one. */
static json_t *
find_failure(const json_t *schedule)
{
	EACH_ITEM (run, json_object_get(schedule, "open_failures"))
		if (is_failed(run) && get_string(run, "id"))
			return run;
	return get_element(schedule, "open_failures", 0);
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

/* Counts the open failures of one kind, and lists the times of the newest. */
static void
count_failures(struct arena *arena, struct schedule_facts *facts, const json_t *schedule, bool failed)
{
	EACH_ITEM (run, json_object_get(schedule, "open_failures")) {
		const char *at = get_string(run, "at"); /* in the zone of the schedule */

		if (is_failed(run) != failed)
			continue;
		facts->dated |= has_string(run, "trigger", "dated");
		facts->since_ms = get_time(run, has_string(run, "trigger", "dated") ? "ended" : "at");
		if (++facts->runs <= TIMES_SHOWN)
			facts->times = arena_printf(arena, "%s%s%.10s %.5s", facts->times ? facts->times : "for ",
			    facts->times ? ", " : "", at, at + 11);
	}
	if (facts->runs > TIMES_SHOWN)
		facts->times = arena_printf(arena, "%s and earlier", facts->times);
}

static struct schedule_facts
gather_facts(struct arena *arena, const json_t *schedule, const struct open_failures *failures)
{
	const json_t *run = find_failure(schedule);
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
	} else if (get_string(schedule, "missing_schedule")) {
		facts.state = SCHEDULE_IS_INVALID;
		facts.since_ms = 0;
		facts.cause = arena_printf(arena, NO_FOLLOWED_MESSAGE, get_string(schedule, "missing_schedule"));
	} else if (is_failed(run) && id_parse(get_string_or(run, "id", ""), &facts.failed_run)) {
		facts.state = SCHEDULE_HAS_FAILED;
		facts.cause = find_error(arena, failures, &facts.failed_run, run);
		count_failures(arena, &facts, schedule, true);
	} else if (run && !is_failed(run)) {
		facts.state = SCHEDULE_HAS_MISSED;
		facts.cause = get_string(run, get_string(run, "detail") ? "detail" : "reason");
		count_failures(arena, &facts, schedule, false);
	}
	return facts;
}

/* Returns whether the task is the try with this id, which may be NULL, or a member of it. */
static bool
belongs_to(const struct task_id *task, const char *text)
{
	struct task_id id;

	return text && id_parse(text, &id) && strncmp(id.token, task->token, TOKEN_LEN) == 0;
}

/* The members of a job can also have failed if the job is unfinished or was cancelled. */
static bool
is_current_failure(const json_t *schedule, const struct failure_facts *failure)
{
	EACH_ITEM (run, json_object_get(schedule, "open_failures"))
		if (belongs_to(&failure->id, get_string(run, "id")))
			return !has_string(run, "state", "expired"); /* that is reported as missed */
	EACH_ITEM (id, json_object_get(schedule, "unfinished"))
		if (belongs_to(&failure->id, json_string_value(id)))
			return true;
	EACH_ITEM (run, json_object_get(schedule, "last"))
		if (has_string(run, "state", "cancelled") && belongs_to(&failure->id, get_string(run, "id")))
			return get_time(run, "ended") > get_time(schedule, "last_done");
	return false;
}

/* Removes the failures of the schedule's tasks that have ended according to its table. */
static void
remove_past_failures(struct open_failures *failures, const json_t *schedule, const struct schedule_facts *facts)
{
	for (int i = failures->count - 1; i >= 0; i--) {
		const struct failure_facts *failure = &failures->list[i];

		if (failure->schedule && strcmp(failure->schedule, facts->name) == 0 &&
		    strcmp(failure->id.queue, facts->queue) == 0 && !is_current_failure(schedule, failure))
			failures->list[i] = failures->list[--failures->count];
	}
}

int
schedules_evaluate(struct zkq_call *call, const struct tree_snapshot *snapshot, json_t *schedules,
    struct open_failures *failures, struct problem_list *list)
{
	struct evaluation evaluation = { call, snapshot, schedules };
	json_auto_t *failed = json_array();

	EACH_ITEM (schedule, schedules)
		if (get_string(find_failure(schedule), "id"))
			json_array_append(failed, find_failure(schedule));
	const int error = look_up_runs(call, failed);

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
	    "name queue times zone paused size next upcoming_series problem reason gaps");
	json_t *runs = put_value(item, "runs", json_array()), *durations = json_array();

	EACH_ITEM (run, json_object_get(schedule, "last")) {
		json_array_insert_new(runs, 0,
		    json_pack("[Io?o?ss?]", (json_int_t)(get_time(run, "at") / 1000), seconds_after_due(run, "started"),
			seconds_after_due(run, "ended"), get_string(run, "state"),
			get_string(run, get_string(run, "id") ? "id" : "reason_code")));
		if (has_string(run, "trigger", "dated"))
			add_string(json_array_get(runs, 0), "dated");
		if (has_string(run, "state", "done") && get_time(run, "started") && !get_bool(run, "partial"))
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

		for (size_t size; !get_count(call->request, "history") &&
		     (size = json_array_size(runs)) > RUNS_SHOWN_MIN &&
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
	struct evaluation page = { call, &snapshot, take_page(call, schedules) };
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
put_yaml(struct zkq_call *call, json_t *item)
{
	const uint64_t bytes_before = call->json_bytes;
	char *yaml = describe_as_yaml(item, input_budget(call));

	if (!call->failure)
		put_string(item, "yaml", yaml);
	free(yaml);
	call->json_bytes = bytes_before + estimate_memory(json_object_get(item, "yaml"));
	return call_check_memory(call);
}

static int
run_list(struct zkq_call *call, const json_t *request)
{
	const bool brief = get_bool(request, "brief");
	const struct schedule_query query = {
		.queue = get_string(request, "queue"),
		.name = get_string(request, "name"),
		.follows = get_string(request, "follows"),
		.upcoming = (int)get_count(request, "upcoming"),
		.history = (int)get_int(request, "history", brief ? RUNS_KEPT : 1),
		.no_states = brief,
		.waiting = get_string(request, "name") && get_count(request, "history") > 1,
		.gaps = get_bool(request, "gaps"),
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
	EACH_ITEM (item, brief ? NULL : items) {
		if (error == ZKQ_OK && get_bool(request, "yaml") && !get_string(item, "invalid_reason"))
			error = put_yaml(call, item);
		call_emit(call, json_incref(item));
	}
	json_decref(items);
	return error;
}

const struct method method_schedule_list = {
	.name = "schedule.list",
	.params =
	    (const struct param[]){
		{ "brief", .type = PARAM_BOOLEAN, .console = true },
		{ "count", PARAM_INTEGER, .min = 1, .max = PAGE_SCHEDULES, .console = true },
		{ "follows", PARAM_STRING, .check = check_worker_name },
		{ "gaps", .type = PARAM_BOOLEAN, .console = true },
		{ "history", PARAM_INTEGER, .max = HISTORY_MAX },
		{ "name", PARAM_STRING, .check = check_worker_name },
		{ "offset", PARAM_INTEGER, .max = INT32_MAX, .console = true },
		{ "queue", PARAM_STRING, .check = check_queue_name },
		{ "upcoming", PARAM_INTEGER, .max = UPCOMING_MAX },
		{ "yaml", .type = PARAM_BOOLEAN },
		{ 0 },
	    },
	.run = run_list,
	.reads = true,
	.items = true,
};
