/* SPDX-License-Identifier: Apache-2.0 */
/*
 * list.c: reads schedules and describes their past and upcoming runs.
 */
#include "config.h"

#include "lib/methods/schedule/list.h"

#include <stdlib.h>
#include <string.h>

#include "base/conf.h"
#include "core/model/job.h"
#include "core/tree/queue.h"
#include "core/util/alloc.h"
#include "core/util/array.h"
#include "lib/handle/connect.h"
#include "lib/methods/schedule/record.h"
#include "lib/methods/task/manual_runs.h"
#include "lib/reader/get.h"

/* "upcoming_series" has at most this many series, which cover at most this many runs of a cron expression. */
#define SERIES_MAX 100
#define UPCOMING_RUNS_MAX 2000

struct schedule_znodes {
	struct node node;
	bool paused, has_manual_runs;
	const char *manual_runs; /* their record, or NULL */
	const char *text;        /* the record; NULL = not read, or gone */
	size_t len;
	const char *problem; /* why it cannot be used, or NULL */
	int64_t set_ms, paused_ms;
	struct rec_remark pause;
	bool has_cursor;
	struct rec_cursor cursor;
	int unchecked_runs; /* this many of the oldest runs in the cursor have not been checked for a success */
};

struct reading {
	struct zkq_call *call;
	struct arena arena;
	struct schedule_query query;
	struct schedule_znodes *schedules;
	int count, room;
	bool queue_found, denied;
};

static int
compare_schedules(const void *a, const void *b)
{
	const struct node *one = &((const struct schedule_znodes *)a)->node;
	const struct node *other = &((const struct schedule_znodes *)b)->node;
	const int order = strcmp(one->queue, other->queue);

	return order ? order : strcmp(one->schedule, other->schedule);
}

static void
on_names(void *context, const struct zk_reply *reply)
{
	struct reading *reading = context;
	const char *only = reading->query.name;

	reading->denied |= reply->rc == RC_NOAUTH;
	EACH_CHILD (child, reply, NODE_SCHEDULE) {
		if (only && strcmp(child->schedule, only) != 0)
			continue;
		struct schedule_znodes *added =
		    array_add(&reading->schedules, &reading->count, &reading->room, sizeof *added);
		added->node = *child;
	}
	if (reading->count == 0)
		return;
	qsort(reading->schedules, (size_t)reading->count, sizeof *reading->schedules, compare_schedules);
	for (int i = 0; i < reply->child_count; i++) {
		const struct schedule_znodes key = { .node = reply->children[i] };
		struct schedule_znodes *schedule =
		    bsearch(&key, reading->schedules, (size_t)reading->count, sizeof key, compare_schedules);
		if (!schedule)
			continue;
		schedule->paused |= key.node.kind == NODE_SCHEDULE_PAUSE;
		schedule->has_manual_runs |= key.node.kind == NODE_SCHEDULE_RUNS;
	}
}

static void
plan_names(struct reading *reading, const char *queue)
{
	if ((reading->query.queue && strcmp(queue, reading->query.queue) != 0) ||
	    !call_sees_queue(reading->call, queue))
		return;
	reading->queue_found = true;
	plan_list(&reading->call->plan, 0, 0, node_of_queue(NODE_SCHEDULES, queue), false);
}

/*
 * Plans a read of the result of the newest unchecked run after the last known success. The leader records a success in
 * the schedule's cursor znode only minutes later, and that delay could make the schedule look overdue, as after an
 * outage. The runs are read one at a time, because the search usually ends with the first or second.
 */
static void
plan_recent_result(struct plan *plan, uint64_t arg, struct schedule_znodes *schedule)
{
	struct task_id id;

	while (schedule->unchecked_runs > 0) {
		const struct rec_run *run = &schedule->cursor.last[--schedule->unchecked_runs];

		if (run->id && run->at_ms > schedule->cursor.done_ms && id_parse(run->id, &id)) {
			plan_get(plan, 0, arg, node_of_token(NODE_RESULT, id.queue, id.seg, id.token), REC_RESULT,
			    false);
			return;
		}
	}
}

static void
on_recent_result(struct reading *reading, struct schedule_znodes *schedule, const struct zk_reply *reply)
{
	if (has_record(reply) && reply->record.result.outcome.state == STATE_DONE &&
	    reply->stat.ctime_ms > schedule->cursor.done_ms)
		schedule->cursor.done_ms = reply->stat.ctime_ms;
	else
		plan_recent_result(&reading->call->plan, reply->arg, schedule);
}

static void
on_znode(void *context, const struct zk_reply *reply)
{
	struct reading *reading = context;
	struct schedule_znodes *schedule = &reading->schedules[reply->arg];
	const enum node_kind kind = reply->node.kind;
	struct record record;
	const char *why;

	if (reply->rc == RC_NOAUTH && kind == NODE_SCHEDULE) {
		schedule->text = "";
		schedule->problem = "not allowed to read its znode; see zkq admin fsck";
	} else if (reply->rc == RC_UNTRUSTED && kind == NODE_SCHEDULE) {
		schedule->text = "";
		schedule->problem = "ignored, because a client without the access key may have changed it";
	}
	if (kind == NODE_RESULT)
		on_recent_result(reading, schedule, reply);
	if (kind == NODE_RESULT || reply->rc != RC_OK)
		return;
	const size_t len = reply->record.bytes.len;
	const char *text = arena_copy(&reading->arena, reply->record.bytes.data, len);
	if (kind == NODE_SCHEDULE) {
		schedule->text = text;
		schedule->len = len;
		schedule->set_ms = reply->stat.mtime_ms;
	} else if (kind == NODE_SCHEDULE_RUNS) {
		schedule->manual_runs = text;
	} else if (kind == NODE_SCHEDULE_PAUSE) {
		schedule->paused_ms = reply->stat.ctime_ms;
		if (record_decode(&reading->arena, REC_REMARK, text, len, &record, &why))
			schedule->pause = record.remark;
	} else if (record_decode(&reading->arena, REC_CURSOR, text, len, &record, &why)) {
		schedule->has_cursor = true;
		schedule->cursor = record.cursor;
	}
}

static int
read_znodes(struct reading *reading)
{
	struct plan *plan = &reading->call->plan;

	for (int i = 0; i < reading->count; i++) {
		const struct node *node = &reading->schedules[i].node;

		plan_get(plan, 0, (uint64_t)i, *node, REC_BYTES, false);
		plan_get(plan, 0, (uint64_t)i, node_schedule(NODE_CURSOR, node->queue, node->schedule), REC_BYTES,
		    false);
		if (reading->schedules[i].paused)
			plan_get(plan, 0, (uint64_t)i, node_schedule(NODE_SCHEDULE_PAUSE, node->queue, node->schedule),
			    REC_BYTES, false);
		if (reading->schedules[i].has_manual_runs)
			plan_get(plan, 0, (uint64_t)i, node_schedule(NODE_SCHEDULE_RUNS, node->queue, node->schedule),
			    REC_BYTES, false);
	}
	const int error = call_read(reading->call, on_znode, reading);

	if (error != ZKQ_OK)
		return error;
	for (int i = 0; i < reading->count; i++) {
		struct schedule_znodes *schedule = &reading->schedules[i];

		if (schedule->manual_runs)
			manual_runs_merge(&reading->arena, schedule->node.queue, schedule->manual_runs,
			    &schedule->cursor);
		if (schedule->cursor.done_ms + SCHEDULE_GRACE_MS <= ensemble_clock_now(reading->call->handle))
			schedule->unchecked_runs = schedule->cursor.last_count;
		plan_recent_result(plan, (uint64_t)i, schedule);
	}
	return call_read(reading->call, on_znode, reading);
}

/* ---- items ---- */

void
describe_schedule_settings(json_t *item, const struct rec_schedule *record)
{
	put_string(item, "times", record->times);
	put_string(item, "zone", record->zone ? record->zone : "UTC");
	put_string(item, "overlap", overlap_word(record->overlap));
	put_string(item, "catch_up", catch_up_word(record->catch_up));
	if (record->start_within_ms)
		put_ms(item, "start_within_seconds", record->start_within_ms);
	if (record->job)
		put_int(item, "size", record->job->size);
	put_string(item, "description", record->task.hooks ? record->task.hooks->description : NULL);
	put_string(item, "by", record->by);
	if (record->removed)
		put_bool(item, "removed", true);
}

static void
describe_history(json_t *item, const struct rec_cursor *cursor, int count, const struct zone *zone)
{
	put_zoned_time(item, "last_done", cursor->done_ms, zone);
	put_int(item, "created", cursor->created);
	put_int(item, "skipped", cursor->skipped);
	put_int(item, "missed", cursor->missed);
	json_t *runs = put_value(item, "last", json_array());
	for (int i = cursor->last_count - 1; i >= 0 && count-- > 0; i--) {
		json_t *run = add_value(runs, json_object());

		put_zoned_time(run, "at", cursor->last[i].at_ms, zone);
		put_string(run, "id", cursor->last[i].id);
		put_string(run, cursor->last[i].id ? "trigger" : "detail", cursor->last[i].why);
		put_string(run, "reason_code", no_task_code(cursor->last[i].reason));
	}
}

static void
describe_future(json_t *item, const struct schedule_znodes *schedule, const struct rec_schedule *record,
    const struct calendar *calendar, int64_t now_ms)
{
	const struct rec_cursor *cursor = schedule->has_cursor ? &schedule->cursor : NULL;
	const int64_t since_ms = cursor && schedule_continues(record, cursor) ? cursor->at_ms : schedule->set_ms;
	const int64_t next_s = calendar_next(&calendar->times, &calendar->zone, since_ms / 1000);

	put_bool(item, "overdue",
	    schedule_overdue_ms(&calendar->times, &calendar->zone, cursor, schedule->set_ms) <= now_ms);
	if (next_s == CALENDAR_NEVER)
		return;
	put_zoned_time(item, "next", next_s * 1000, &calendar->zone);
	if (cursor && next_s * 1000 <= cursor->late_ms)
		put_bool(item, "catching_up", true);
}

/* Adds the runs of the next 24 hours as series of [first, step, count], in seconds. */
static void
describe_upcoming_series(json_t *item, const struct calendar *calendar, int64_t now_ms)
{
	/* The end is a full hour, so that it does not move all the time. */
	const int64_t until_s = (now_ms / HOUR_MS + 25) * (HOUR_MS / 1000), every_s = calendar->times.every_s;
	int64_t at_s = calendar_next(&calendar->times, &calendar->zone, now_ms / 1000), total = 0;
	json_t *ahead = put_value(item, "upcoming_series", json_array());

	while (at_s <= until_s && json_array_size(ahead) < SERIES_MAX && total < UPCOMING_RUNS_MAX) {
		const json_int_t first_s = at_s;
		json_int_t count = every_s ? (until_s - at_s) / every_s + 1 : 1, step_s = every_s;

		at_s = calendar_next(&calendar->times, &calendar->zone, first_s + (count - 1) * step_s);
		for (; at_s <= until_s && total + count < UPCOMING_RUNS_MAX &&
		     (!step_s || at_s == first_s + count * step_s);
		     count++) {
			step_s = step_s ? step_s : at_s - first_s;
			at_s = calendar_next(&calendar->times, &calendar->zone, at_s);
		}
		total += count;
		add_value(ahead, json_pack("[III]", first_s, step_s, count));
	}
}

static void
describe_schedule(struct reading *reading, json_t *item, const struct schedule_znodes *schedule)
{
	char why[CRON_EXPR_WHY_SIZE];
	struct calendar calendar;
	struct record record;
	const char *problem = schedule->problem;

	if (!problem &&
	    record_decode(&reading->arena, REC_SCHEDULE, schedule->text, schedule->len, &record, &problem)) {
		describe_schedule_settings(item, &record.schedule);
		problem =
		    schedule_calendar(&record.schedule, schedule->node.schedule, &calendar.times, &calendar.zone, why)
		    ? NULL
		    : why;
	}
	const struct zone *zone = problem ? NULL : &calendar.zone;
	put_string(item, "invalid_reason", problem);
	put_zoned_time(item, "set", schedule->set_ms, zone);
	put_string(item, "paused_by", schedule->pause.by);
	put_string(item, "paused_reason", schedule->pause.reason);
	put_zoned_time(item, "paused_at", schedule->paused_ms, zone);
	put_bool(item, "overdue", false);
	if (!problem && !schedule->paused && !record.schedule.removed) {
		const int64_t now_ms = ensemble_clock_now(reading->call->handle);

		describe_future(item, schedule, &record.schedule, &calendar, now_ms);
		if (reading->query.upcoming_series)
			describe_upcoming_series(item, &calendar, now_ms);
		if (reading->query.upcoming)
			put_upcoming(item, &calendar, now_ms, reading->query.upcoming);
	}
	describe_history(item, &schedule->cursor, reading->query.history, zone);
	put_json(item, "schedule", schedule->text, schedule->len);
}

static void
take_state(void *context, int index, json_t *task)
{
	copy_members(json_array_get(context, (size_t)index), task, "state ended");
}

/* Adds the state and the end of its task to each past run. If the tasks cannot be read, the states are omitted. */
static void
read_states(struct zkq_call *call, const json_t *items)
{
	json_auto_t *runs = json_array();

	EACH_ITEM (item, items)
		EACH_ITEM (run, json_object_get(item, "last"))
			if (get_string(run, "id"))
				json_array_append(runs, run);
	get_tasks_of_rows(call, runs, take_state);
}

static int
read_names(struct reading *reading)
{
	const struct tree *tree = reading->query.tree;

	if (!tree) {
		const struct zk_reply *queues = call_list(reading->call, node_plain(NODE_QUEUES));
		const int error = call_await_tree(reading->call, queues);

		if (error != ZKQ_OK)
			return error;
		EACH_CHILD (child, queues, NODE_QUEUE)
			plan_names(reading, child->queue);
	}
	for (const struct queue *queue = tree ? tree->queues : NULL; queue; queue = queue->hh.next)
		plan_names(reading, queue->name);
	const int error = call_read(reading->call, on_names, reading);
	if (error != ZKQ_OK || reading->queue_found)
		return error;
	if (reading->query.queue)
		return ZKQ_ENOQUEUE;
	return !tree && call_is_limited(reading->call) ? call_fail_no_visible_queue(reading->call) : ZKQ_OK;
}

int
describe_schedules(struct zkq_call *call, struct schedule_query query, json_t **array)
{
	struct reading reading = { .call = call, .query = query };
	int error = read_names(&reading);
	const bool complete = !query.most || reading.count <= query.most;

	*array = json_array();
	if (error == ZKQ_OK && complete)
		error = read_znodes(&reading);
	for (int i = 0; error == ZKQ_OK && i < reading.count; i++) {
		const struct schedule_znodes *schedule = &reading.schedules[i];

		if (complete && !schedule->text)
			continue;
		json_t *item = add_value(*array, json_object());
		put_string(item, "name", schedule->node.schedule);
		put_string(item, "queue", schedule->node.queue);
		put_bool(item, "paused", schedule->paused);
		if (complete)
			describe_schedule(&reading, item, schedule);
		if (json_object_get(item, "upcoming"))
			call->json_bytes += estimate_memory(json_object_get(item, "upcoming"));
		error = query.upcoming ? call_check_memory(call) : call_yield(call);
	}
	if (error == ZKQ_OK && !query.no_states)
		read_states(call, *array);
	free(reading.schedules);
	arena_free(&reading.arena);
	return error == ZKQ_OK && reading.denied && json_array_size(*array) == 0 ? ZKQ_ENOAUTH : error;
}

int64_t
schedule_superseded_ms(const json_t *schedule)
{
	int64_t until_ms = get_time(schedule, "last_done");

	EACH_ITEM (run, json_object_get(schedule, "last"))
		if (has_any(run, "state", "done expired") && get_time(run, "ended") > until_ms)
			until_ms = get_time(run, "ended");
	return until_ms;
}

int
fail_no_schedule(struct zkq_call *call, const char *name)
{
	struct reading reading = { .call = call, .query.queue = get_string(call->request, "queue") };
	struct nearest nearest = { .wanted = name };

	read_names(&reading);
	for (int i = 0; i < reading.count; i++)
		if (strcmp(reading.schedules[i].node.schedule, name) != 0)
			nearest_consider(&nearest, reading.schedules[i].node.schedule);
	free(reading.schedules);
	error_put_suggestion(call->error, &nearest, "cron");
	return call_fail(call, ZKQ_ENOENT, "%s: no such schedule", name);
}
