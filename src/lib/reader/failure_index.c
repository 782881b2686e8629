/* SPDX-License-Identifier: Apache-2.0 */
/*
 * failure_index.c: collects the failures from results and retry records.
 *
 * The failed attempts of a task are in its retry record while it is live, and in its result afterwards.
 */
#include "config.h"

#include "lib/reader/failure_index.h"

#include <string.h>

#include "core/model/error_line.h"
#include "core/util/array.h"
#include "lib/handle/connect.h"
#include "lib/handle/handle.h"
#include "lib/reader/results.h"

/* Retry records change, so every scan reads them again. It counts those beyond this number as unexamined. */
#define RETRY_RECORDS_MAX 500
/* A rate-limited call reads at most this many new results, so that it ends within seconds. */
#define PACED_RESULTS_MAX 1000

struct collector {
	struct failure_scan *scan;
	int retry_records;
	bool denied;
};

/* Copies the strings of the failure, and sets its hash. */
static void
add_failure(struct failure_scan *scan, struct failure failure)
{
	struct arena *arena = &scan->call->arena;

	if (failure.attempt.ended_wall_ms < scan->since_ms)
		return;
	failure.line = arena_string(arena, failure.line);
	failure.name = arena_string(arena, failure.name);
	failure.stage = arena_string(arena, failure.stage);
	failure.schedule = arena_string(arena, failure.schedule);
	failure.attempt.worker = arena_string(arena, failure.attempt.worker);
	failure.attempt.reason = failure.attempt.error_line = NULL;
	if (failure.line)
		error_hash(failure.line, failure.hash);
	struct failure *added = array_add(&scan->failures, &scan->count, &scan->room, sizeof *added);
	*added = failure;
}

static void
take_result(void *context, const struct found_result *result)
{
	struct failure_scan *scan = context;
	const struct result_summary *summary = result->summary;
	const struct task_facts *facts = &summary->facts;
	struct failure failure = { .kind = facts->is_job ? FAILURE_JOB : FAILURE_FINAL,
		.id = result->id,
		.task_state = summary->state,
		.has_skipped = summary->has_skipped,
		.scheduled_ms = summary->scheduled_ms,
		.dismissed = result->dismissed,
		.retried = result->retried,
		.attempt = summary->last,
		.line = summary->last.error_line,
		.name = facts->name,
		.stage = summary->stage,
		.schedule = facts->schedule };
	char hash[ERROR_HASH_SIZE];

	if (facts->is_job || failure.line)
		add_failure(scan, failure);
	failure.kind = FAILURE_ATTEMPT;
	for (int i = 0; i < summary->earlier_count; i++) {
		failure.attempt = summary->earlier[i];
		failure.line = attempt_error_line(&failure.attempt);
		if (!failure.line)
			continue;
		failure.done_elsewhere = summary->state == STATE_DONE && facts->worker && failure.attempt.worker &&
		    strcmp(facts->worker, failure.attempt.worker) != 0;
		/* An earlier attempt with the same error as the final one is not reported separately. */
		if (!facts->error_hash || strcmp(error_hash(failure.line, hash), facts->error_hash) != 0)
			add_failure(scan, failure);
	}
}

static void
take_retry_record(struct failure_scan *scan, const struct zk_reply *reply)
{
	const struct rec_retry *retry = &reply->record.retry;

	for (int i = 0; i < retry->attempt_count; i++) {
		const struct failure failure = { .kind = FAILURE_ATTEMPT,
			.id = task_id_of(reply->node.queue, reply->node.seg, reply->node.task.token),
			.attempt = retry->attempts[i],
			.line = attempt_error_line(&retry->attempts[i]),
			.name = retry->name };

		if (failure.line)
			add_failure(scan, failure);
	}
}

/* Descends from retry/ of a queue to the records. */
static void
on_retries(void *context, const struct zk_reply *reply)
{
	struct collector *collector = context;
	struct failure_scan *scan = collector->scan;

	/* Teams and workers choose the ACLs of deeper znodes, so a denied one is skipped like an invalid one. */
	collector->denied |= reply->rc == RC_NOAUTH && reply->node.kind == NODE_RETRY_ALL;
	if (!has_record(reply))
		return;
	if (reply->node.kind == NODE_RETRY)
		take_retry_record(scan, reply);
	EACH_CHILD (child, reply, NODE_RETRY_SEG)
		plan_list(&scan->call->plan, 0, 0, *child, false);
	EACH_CHILD (child, reply, NODE_RETRY) {
		collector->retry_records++;
		if (collector->retry_records <= RETRY_RECORDS_MAX)
			plan_get(&scan->call->plan, 0, 0, *child, REC_RETRY, false);
		else
			scan->unexamined_attempts++;
	}
}

static int
find_queues(const struct failure_scan *scan, json_t *names)
{
	const struct zk_reply *queues = call_list(scan->call, node_plain(NODE_QUEUES));
	const int error = call_await_tree(scan->call, queues);

	if (error != ZKQ_OK)
		return error;

	EACH_CHILD (child, queues, NODE_QUEUE)
		if ((!scan->queue || strcmp(child->queue, scan->queue) == 0) &&
		    call_sees_queue(scan->call, child->queue))
			add_string(names, child->queue);
	if (json_array_size(names))
		return ZKQ_OK;
	if (scan->queue)
		return ZKQ_ENOQUEUE;
	if (call_is_limited(scan->call))
		return call_fail_no_visible_queue(scan->call);
	return ZKQ_OK;
}

/* Scans take turns, because concurrent ones would request the same results and share the request budget. */
static int
search_in_turn(struct result_search *search)
{
	struct zkq *handle = search->call->handle;
	int error = ZKQ_OK;

	while (error == ZKQ_OK && handle->reading_results)
		error = call_wait_turn(search->call);
	if (error != ZKQ_OK)
		return error;

	handle->reading_results = true;
	error = search_results(search);
	handle->reading_results = false;
	return error;
}

int
failure_scan_run(struct failure_scan *scan)
{
	json_auto_t *queues = json_array();
	json_auto_t *unreadable = json_object();
	struct filter filter = filter_parse(NULL, SELECT_ALL);
	struct collector collector = { .scan = scan };
	struct result_search search = { .call = scan->call,
		.kind = SEARCH_FAILURES,
		.filter = &filter,
		.queues = queues,
		.unreadable = unreadable,
		.wanted = INT64_MAX,
		.budget = scan->call->source != READ_DIRECT ? PACED_RESULTS_MAX : INT64_MAX,
		.each = take_result,
		.context = scan };
	int error = find_queues(scan, queues);

	filter.since_ms = scan->since_ms;
	if (error == ZKQ_OK)
		error = search_in_turn(&search);
	if (error != ZKQ_OK)
		return error;

	scan->examined = search.examined;
	scan->unexamined = search.unexamined + (int64_t)json_object_size(unreadable);
	/* The retry records come last, so that the attempts of a task that ends meanwhile do not count twice. */
	EACH_ITEM (queue, queues)
		plan_list(&scan->call->plan, 0, 0, node_of_queue(NODE_RETRY_ALL, json_string_value(queue)), false);
	error = call_read(scan->call, on_retries, &collector);
	if (error == ZKQ_OK && (search.denied || collector.denied))
		return ZKQ_ENOAUTH;
	return error;
}
