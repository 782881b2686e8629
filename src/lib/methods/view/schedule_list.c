/* SPDX-License-Identifier: Apache-2.0 */
/*
 * schedule_list.c: the method schedule.list.
 *
 * The full form passes on the items of describe_schedules(). The brief form, for the web console, evaluates all
 * schedules in order to rank them, but reads the runs only for those on the requested page.
 */
#include "config.h"

#include <stdlib.h>

#include "core/time/schedule.h"
#include "definition/text/describe.h"
#include "lib/methods/schedule/list.h"
#include "lib/methods/store/input.h"
#include "lib/methods/view/row.h"
#include "lib/methods/view/schedules.h"
#include "lib/reader/get.h"

#define UPCOMING_MAX 10000
#define HISTORY_MAX 10000
#define PAGE_SCHEDULES 100
/* A page ends early after this many runs, each of which costs a read and up to 80 bytes. */
#define PAGE_RUNS 1000
/* The runs of the last day are shown, but at least this many. */
#define RUNS_SHOWN_MIN 14

/* ---- the brief form ---- */

/* Returns the seconds from the due time of a run to one of its times, or null. */
static json_t *
seconds_after_due(const json_t *run, const char *key)
{
	if (!get_time(run, key))
		return json_null();
	return json_integer((get_time(run, key) - get_time(run, "at")) / 1000);
}

/* Returns a new array with the runs, the oldest first. Each is an array, to save space; see api/console.json. */
static json_t *
describe_runs(const json_t *runs)
{
	json_t *rows = json_array();

	EACH_ITEM (run, runs) {
		const json_int_t due = get_time(run, "at") / 1000;
		const char *id_or_reason = get_string_or(run, "id", get_string(run, "reason_code"));
		json_t *row = json_pack("[I o o s s?]", due, seconds_after_due(run, "started"),
		    seconds_after_due(run, "ended"), get_string(run, "state"), id_or_reason);

		if (!row)
			continue;
		if (has_string(run, "trigger", "dated"))
			add_string(row, "dated");
		json_array_insert_new(rows, 0, row);
	}
	return rows;
}

/* Adds the median duration of the complete, successful runs, if there are any. */
static void
put_usual_duration(json_t *item, const json_t *runs)
{
	json_auto_t *durations = json_array();

	EACH_ITEM (run, runs) {
		if (!has_string(run, "state", "done") || !get_time(run, "started") || get_bool(run, "partial"))
			continue;
		put_int(add_value(durations, json_object()), "ms", get_time(run, "ended") - get_time(run, "started"));
	}

	sort_rows(durations, "ms");

	const json_t *median = json_array_get(durations, json_array_size(durations) / 2);
	if (median)
		put_ms(item, "usual_seconds", get_count(median, "ms"));
}

static json_t *
describe_brief(const json_t *schedule)
{
	const json_t *runs = json_object_get(schedule, "last");
	const json_t *newest = json_array_get(runs, 0);
	json_t *item = json_object();

	copy_members(item, schedule, "name queue times zone paused size next upcoming_series problem reason gaps");
	copy_members(item, schedule, "recent_runs");
	put_value(item, "runs", describe_runs(runs));
	put_usual_duration(item, runs);
	if (get_count(newest, "exit"))
		copy_members(item, newest, "exit");
	copy_members(item, newest, "detail");
	return item;
}

/*
 * Problems come first, then the schedules with a live task, then the others by their next run. Returns how many have a
 * problem.
 */
static int64_t
sort_schedules(json_t *schedules)
{
	int64_t problems = 0;

	EACH_ITEM (schedule, schedules) {
		const int64_t severity = get_int(json_object_get(schedule, "problem"), "severity", 0);
		const int64_t next_ms = get_time(schedule, "next");

		problems += severity > 0;
		if (severity || get_bool(schedule, "live"))
			put_int(schedule, "rank", severity);
		else
			put_int(schedule, "rank", next_ms ? -next_ms : INT64_MIN);
	}

	sort_rows(schedules, "rank");
	return problems;
}

static void
remove_old_runs(struct zkq_call *call, json_t *runs)
{
	while (json_array_size(runs) > RUNS_SHOWN_MIN) {
		const size_t oldest = json_array_size(runs) - 1;

		if (get_time(json_array_get(runs, oldest), "at") >= ensemble_clock_now(call->handle) - 24 * HOUR_MS)
			return;
		json_array_remove(runs, oldest);
	}
}

/* Returns a new array with the requested page, without the runs that are too old. */
static json_t *
take_page(struct zkq_call *call, json_t *schedules)
{
	const size_t count = (size_t)get_int(call->request, "count", PAGE_SCHEDULES);
	const size_t total = json_array_size(schedules);
	size_t next = (size_t)get_int(call->request, "offset", 0);
	size_t total_runs = 0;
	json_t *page = json_array();

	const int64_t attention = sort_schedules(schedules);
	for (; next < total && json_array_size(page) < count && total_runs < PAGE_RUNS; next++) {
		json_t *schedule = add_value(page, json_incref(json_array_get(schedules, next)));
		json_t *runs = json_object_get(schedule, "last");

		if (!get_count(call->request, "history"))
			remove_old_runs(call, runs);
		total_runs += json_array_size(runs);
	}

	put_int(call->reply, "total", (int64_t)total);
	put_int(call->reply, "attention", attention);
	if (next < total)
		put_int(call->reply, "next_offset", (int64_t)next);
	return page;
}

static int
emit_brief(struct zkq_call *call, json_t *schedules)
{
	struct tree_snapshot snapshot = { 0 };
	struct open_failures failures = { 0 };
	struct problem_list problems = { &call->arena, ensemble_clock_now(call->handle), NULL };
	int error = ZKQ_OK;

	/* On a large cluster this reading is nearly all of the work, and only runs need it. */
	if (schedules_have_runs(schedules))
		error = failures_load_with_snapshot(call, &failures, &snapshot);
	if (error == ZKQ_OK)
		error = schedules_evaluate(call, &snapshot, schedules, &failures, &problems);

	json_auto_t *page = take_page(call, schedules);
	if (error == ZKQ_OK)
		error = schedules_read_runs(call, &snapshot, page);
	if (error == ZKQ_OK) {
		EACH_ITEM (schedule, page)
			call_emit(call, describe_brief(schedule));
	}

	open_failures_free(&failures);
	tree_snapshot_free(&snapshot);
	return error;
}

/* ---- the method ---- */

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

static void
on_run(void *context, int index, json_t *task)
{
	json_t *row = json_array_get(context, (size_t)index);

	put_time(row, "started", get_time(task, "claimed"));
	copy_members(row, task, "name started");
}

/* Gives each row the name of its run, which has the values. A run whose result has expired gets none. */
static int
add_run_names(struct zkq_call *call, const json_t *item)
{
	json_auto_t *rows = json_array();

	EACH_ITEM (row, json_object_get(item, "last"))
		if (get_string(row, "id"))
			json_array_append(rows, row);
	EACH_ITEM (row, json_object_get(item, "open_failures"))
		if (get_string(row, "id"))
			json_array_append(rows, row);
	return json_array_size(rows) ? get_tasks_of_rows(call, rows, on_run) : ZKQ_OK;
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

	/* The runs of all schedules would need thousands of downloads, and their rows have the outcomes anyway. */
	call->reads_history = query.name != NULL;
	if (!brief && (get_count(request, "count") || get_int(request, "offset", 0)))
		return call_fail(call, ZKQ_EREQUEST, "count and offset: require brief");
	int error = describe_schedules(call, query, &items);
	if (error == ZKQ_OK && query.name && json_array_size(items) == 0)
		error = fail_no_schedule(call, query.name);
	if (!brief) {
		EACH_ITEM (item, items) {
			if (error == ZKQ_OK && get_bool(request, "yaml") && !get_string(item, "invalid_reason"))
				error = put_yaml(call, item);
			if (error == ZKQ_OK && get_bool(request, "run_names"))
				error = add_run_names(call, item);
			call_emit(call, json_incref(item));
		}
	} else if (error == ZKQ_OK) {
		error = emit_brief(call, items);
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
		{ "run_names", .type = PARAM_BOOLEAN, .console = true },
		{ "upcoming", PARAM_INTEGER, .max = UPCOMING_MAX },
		{ "yaml", .type = PARAM_BOOLEAN },
		{ 0 },
	    },
	.run = run_list,
	.reads = true,
	.history = true,
	.items = true,
};
