/* SPDX-License-Identifier: Apache-2.0 */
/*
 * evicted.c: reads the leader's notes about evictions, and finds the evicted runs in the tables of schedules.
 *
 * The leader notes only the latest end of an evicted failure. That cannot show which tasks are missing, so any selector
 * whose period begins before that time may be incomplete. Only the runs of schedules are known one by one.
 */
#include "config.h"

#include "lib/reader/evicted.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/time/run_table.h"
#include "core/util/array.h"
#include "lib/handle/connect.h"
#include "lib/handle/ensemble_clock.h"
#include "lib/reader/select.h"

/* ---- the notes of the leader ---- */

/* The reads for the evictions of one queue. */
struct notes {
	const struct zk_reply *settings, *done;
};

static struct notes
request_notes(struct zkq_call *call, const char *queue)
{
	struct notes notes;

	notes.settings = call_get(call, node_of_queue(NODE_QUEUE, queue), REC_QUEUE);
	notes.done = call_get(call, node_of_queue(NODE_DONE_ALL, queue), REC_REMOVALS);
	return notes;
}

static struct evictions
evaluate_notes(struct zkq_call *call, struct notes notes)
{
	const int64_t keep_ms = has_record(notes.settings) ? notes.settings->record.queue.retain_age_ms : RETAIN_AGE_MS;

	return evictions_of(notes.done, keep_ms, ensemble_clock_now(call->handle));
}

int
evicted_read(struct zkq_call *call, const char *queue, struct evictions *evictions)
{
	const struct arena_mark mark = arena_mark(&call->arena);
	const struct notes notes = request_notes(call, queue);
	const int error = call_await(call);

	*evictions = evaluate_notes(call, notes);
	arena_release(&call->arena, mark);
	return error;
}

struct selected_queue {
	const char *name; /* NULL ends the array */
	struct notes notes;
	struct evictions evictions;
};

/* Reads the evictions of the queues that a filter selects, into an array in the arena of the call. */
static int
read_selected_queues(struct zkq_call *call, const struct filter *filter, struct selected_queue **queues)
{
	const struct zk_reply *listing = call_list(call, node_plain(NODE_QUEUES));
	int error = call_await(call);
	struct selected_queue *end = arena_alloc(&call->arena, ((size_t)listing->child_count + 1) * sizeof *end);

	*queues = end;
	if (error != ZKQ_OK)
		return error;
	EACH_CHILD (child, listing, NODE_QUEUE)
		if ((!filter->queue || strcmp(filter->queue, child->queue) == 0) && call_sees_queue(call, child->queue))
			*end++ =
			    (struct selected_queue){ .name = child->queue, .notes = request_notes(call, child->queue) };
	error = call_await(call);
	for (struct selected_queue *queue = *queues; queue < end; queue++)
		queue->evictions = evaluate_notes(call, queue->notes);
	return error;
}

/* ---- the period of a selector ---- */

static bool
allows_failure(const struct filter *filter)
{
	for (enum task_state state = 0; state < STATES; state++)
		if (task_state_is_failure(state) && filter_allows_state(filter, task_state_word(state)))
			return true;
	return false;
}

/* Returns the latest end of a missing result that the filter may select, or 0. */
static int64_t
find_latest_missing(const struct evictions *evictions, const struct filter *filter, bool wants_closed)
{
	/* A cancelled job with failed members is an open failure, and any other cancelled task an ordinary result. */
	const bool wants_cancelled = filter_allows_state(filter, "cancelled");
	int64_t latest_ms = 0;

	if (filter->until_ms && filter->until_ms <= evictions->expired_ms)
		return 0;
	if (wants_cancelled || allows_failure(filter))
		latest_ms = evictions->failed_ms;
	if (filter_allows_state(filter, "skipped"))
		latest_ms = MAX(latest_ms, evictions->skipped_ms);
	if (wants_cancelled || wants_closed)
		latest_ms = MAX(latest_ms, evictions->other_ms);
	return latest_ms >= filter->since_ms ? latest_ms : 0;
}

int
evicted_find_gap(struct zkq_call *call, const struct filter *filter, bool wants_closed, json_t **gap)
{
	struct selected_queue *queues;
	const int error = read_selected_queues(call, filter, &queues);
	const char *name = NULL;
	int64_t latest_ms = 0;

	for (const struct selected_queue *queue = queues; queue->name; queue++) {
		const int64_t missing_ms = find_latest_missing(&queue->evictions, filter, wants_closed);

		if (missing_ms > latest_ms) {
			latest_ms = missing_ms;
			name = queue->name;
		}
	}

	*gap = name ? json_pack("{ss}", "queue", name) : NULL;
	if (*gap)
		put_time(*gap, "complete_since", latest_ms + 1);
	return error;
}

/* ---- the tables of runs ---- */

/* An open failure that has an id. The arg of a request is its index. */
struct failure {
	struct rec_cursor *table;
	struct rec_run *run;
	struct task_id id;
	bool lacks_result;
};

static void
on_failure_znode(void *failures, const struct zk_reply *reply)
{
	struct failure *failure = &((struct failure *)failures)[reply->arg];

	if (reply->node.kind == NODE_RESULT)
		failure->lacks_result = reply->rc == RC_NONODE;
	else if (reply->rc == RC_OK)
		run_table_dismiss(failure->table, failure->run);
}

/* Ends the failures whose results are missing for another reason than an eviction, and marks the others. */
static int
mark_evicted(struct zkq_call *call, struct failure *failures, int count)
{
	struct evictions evictions = { 0 };
	const char *queue = "";

	for (struct failure *failure = failures; failure && failure < failures + count; failure++) {
		if (!failure->lacks_result || !failure->run->open)
			continue;
		if (strcmp(queue, failure->id.queue) != 0) {
			const int error = evicted_read(call, failure->id.queue, &evictions);

			if (error != ZKQ_OK)
				return error;
			queue = failure->id.queue;
		}
		failure->run->evicted = evictions_explain(&evictions, failure->run->ended_ms);
		if (!failure->run->evicted)
			run_table_dismiss(failure->table, failure->run);
	}
	return ZKQ_OK;
}

static int
check_failures(struct zkq_call *call, struct failure *failures, int count)
{
	for (int i = 0; i < count; i++) {
		plan_exists(&call->plan, 0, (uint64_t)i, node_result(&failures[i].id), false);
		plan_exists(&call->plan, 0, (uint64_t)i, node_label(&failures[i].id, LABEL_DISMISSED), false);
	}

	int error = call_read(call, on_failure_znode, failures);

	if (error == ZKQ_OK)
		error = mark_evicted(call, failures, count);
	if (error != ZKQ_OK)
		return error;

	for (int i = 0; i < count; i++) {
		if (!failures[i].run->evicted)
			continue;
		plan_exists(&call->plan, 0, (uint64_t)i, node_label(&failures[i].id, LABEL_RETRIED), false);
		plan_exists(&call->plan, 0, (uint64_t)i, eviction_dismissal_node(&failures[i].id), false);
	}
	return call_read(call, on_failure_znode, failures);
}

int
evicted_update_tables(struct zkq_call *call, struct rec_cursor *const *tables, int count)
{
	struct failure *failures = NULL;
	int failure_count = 0, room = 0;

	for (int i = 0; i < count; i++)
		for (struct rec_run *run = tables[i]->runs; run < tables[i]->runs + tables[i]->run_count; run++) {
			struct failure failure = { .table = tables[i], .run = run };

			if (run->open && run->id && id_parse(run->id, &failure.id))
				*(struct failure *)array_add(&failures, &failure_count, &room, sizeof failure) =
				    failure;
		}

	const int error = check_failures(call, failures, failure_count);

	free(failures);
	return error;
}

/* ---- evicted runs as tasks ---- */

static json_t *
describe_run(const struct node *cursor, const struct rec_run *run)
{
	json_t *task = json_pack("{ss ss ss ss ss sb}", "id", run->id, "queue", cursor->queue, "name", cursor->schedule,
	    "schedule", cursor->schedule, "state", task_state_word(run->state), "evicted", true);

	put_time(task, "ended", run->ended_ms);
	if (run->trigger != RUN_MANUAL)
		put_time(task, "scheduled_time", run->at_ms);
	return task;
}

/* Adds the evicted runs of one schedule to an object, by their ids. */
static int
read_schedule(struct zkq_call *call, const struct node *cursor, json_t *runs)
{
	const struct arena_mark mark = arena_mark(&call->arena);
	const struct zk_reply *reply = call_get(call, *cursor, REC_CURSOR);
	int error = call_await(call);
	struct rec_cursor table = run_table_copy(&call->arena, has_record(reply) ? &reply->record.cursor : NULL);

	if (error == ZKQ_OK)
		error = evicted_update_tables(call, (struct rec_cursor *const[]){ &table }, 1);
	for (const struct rec_run *run = table.runs; run < table.runs + table.run_count; run++)
		if (run->evicted)
			put_value(runs, run->id, describe_run(cursor, run));
	arena_release(&call->arena, mark);
	return error;
}

static int
read_runs(struct zkq_call *call, const char *queue, const struct evictions *evictions, json_t *runs)
{
	if (!evictions->failed_ms)
		return ZKQ_OK;

	const struct zk_reply *cursors = call_list(call, node_of_queue(NODE_CURSORS, queue));
	int error = call_await(call);

	EACH_CHILD (cursor, cursors, NODE_CURSOR)
		if (error == ZKQ_OK)
			error = read_schedule(call, cursor, runs);
	return error;
}

int
evicted_find_run(struct zkq_call *call, json_t *cache, const json_t *item, json_t **run)
{
	const char *text = get_string_or(item, "id", "");
	struct evictions evictions;
	struct task_id id;
	int error = ZKQ_OK;

	*run = NULL;
	if (!has_string(json_object_get(item, "error"), "code", "NotFound") || !id_parse(text, &id))
		return ZKQ_OK;
	if (!json_object_get(cache, id.queue)) {
		error = evicted_read(call, id.queue, &evictions);
		if (error == ZKQ_OK)
			error = read_runs(call, id.queue, &evictions, ensure_object(cache, id.queue));
	}
	*run = json_object_get(json_object_get(cache, id.queue), text);
	return error;
}

struct selector {
	struct zkq_call *call;
	const struct filter *filter;
	listed_fn *each;
	void *context;
	json_t *cache;
	int error;
};

static void
pass_run(const struct selector *selector, json_t *run)
{
	if (!selector->filter->members && filter_matches(selector->filter, run))
		selector->each(selector->context, run);
}

static void
pass_task_or_run(void *context, json_t *task)
{
	struct selector *selector = context;
	json_t *run = NULL;

	if (selector->error == ZKQ_OK)
		selector->error = evicted_find_run(selector->call, selector->cache, task, &run);
	if (run)
		pass_run(selector, run);
	else
		selector->each(selector->context, task);
}

static int
pass_all_runs(const struct selector *selector)
{
	json_auto_t *runs = json_object();
	struct selected_queue *queues;
	const char *id;
	json_t *run;
	int error = read_selected_queues(selector->call, selector->filter, &queues);

	for (const struct selected_queue *queue = queues; error == ZKQ_OK && queue->name; queue++)
		error = read_runs(selector->call, queue->name, &queue->evictions, runs);
	if (error != ZKQ_OK)
		return error;
	json_object_foreach (runs, id, run)
		pass_run(selector, run);
	return ZKQ_OK;
}

int
evicted_select(struct zkq_call *call, const struct filter *filter, listed_fn *each, void *context)
{
	json_auto_t *cache = json_object();
	struct selector selector = { call, filter, each, context, cache, ZKQ_OK };
	const int error = select_objects(call, filter, true, pass_task_or_run, &selector);

	if (error != ZKQ_OK)
		return error;
	return json_object_get(call->request, "ids") ? selector.error : pass_all_runs(&selector);
}
