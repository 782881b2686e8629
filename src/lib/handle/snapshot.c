/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/handle/snapshot.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/tree/claim.h"
#include "core/tree/condition.h"
#include "core/tree/queue.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"

#define READS_MAX 1000 /* at a time */
#define TRIES 3        /* a queue may be made anew while it is read */
/* Cached calls that hold a snapshot at the same time. 100,000 tasks and 1,000 workers take 45 MB. */
#define SNAPSHOT_CALLS_MAX 2
#define SNAPSHOT_POLL_MS 10

/* ---- what lists show beyond the tree ---- */

/*
 * The tree keeps no more of them than a leader needs: so they are asked for as bytes, and decoded into memory that
 * lasts.
 */
static bool
keeps(enum record_kind kind)
{
	return kind == REC_WORKER || kind == REC_REPORT || kind == REC_QUEUE;
}

static enum record_kind
kept_kind(enum node_kind kind)
{
	return kind == NODE_WORKER ? REC_WORKER : kind == NODE_QUEUE ? REC_QUEUE : REC_REPORT;
}

static void
keep_queue(struct tree_snapshot *look, const struct zk_reply *reply, const char *json)
{
	struct snapshot_queue *queue;

	HASH_FIND_STR(look->queues, reply->node.queue, queue);
	if (!queue) {
		queue = arena_alloc(&look->arena, sizeof *queue);
		memcpy(queue->name, reply->node.queue, sizeof queue->name);
		HASH_ADD_STR(look->queues, name, queue);
	}
	queue->json = json;
	queue->mtime_ms = reply->stat.mtime_ms;
	queue->conf = reply->bad ? (struct rec_queue){ 0 } : reply->record.queue;
}

static void
keep_worker(struct tree_snapshot *look, const struct zk_reply *reply, const char *json)
{
	struct snapshot_record *record;

	HASH_FIND_STR(look->records, reply->node.worker, record);
	if (!record) {
		record = arena_alloc(&look->arena, sizeof *record);
		memcpy(record->name, reply->node.worker, sizeof record->name);
		HASH_ADD_STR(look->records, name, record);
	}
	record->json = json;
	record->bad = reply->bad;
	record->ctime_ms = reply->stat.ctime_ms;
	if (!reply->bad)
		record->record = reply->record.worker;
}

static void
keep_report(struct tree_snapshot *look, const struct zk_reply *reply)
{
	static const struct rec_report nothing = { .load1 = -1, .cpu_busy = -1, .run_queue = -1 };
	char key[sizeof look->reports->key];
	struct snapshot_report *report;

	snprintf(key, sizeof key, "%s.%s", reply->node.worker, reply->node.inc);
	HASH_FIND_STR(look->reports, key, report);
	if (!report) {
		report = arena_alloc(&look->arena, sizeof *report);
		memcpy(report->key, key, sizeof key);
		HASH_ADD_STR(look->reports, key, report);
	}
	report->bad = reply->bad || !reply->record.report.r;
	report->report = report->bad ? nothing : reply->record.report;
	report->mtime_ms = reply->stat.mtime_ms;
}

/* Decodes what was asked for as bytes. */
static void
decode_raw(struct tree_snapshot *look, struct zk_reply *reply)
{
	const enum record_kind kind = kept_kind(reply->node.kind);
	const size_t len = reply->record.bytes.len;
	const char *json = arena_copy(&look->arena, reply->record.bytes.data, len), *why;

	reply->bad = !record_decode(&look->arena, kind, json, len, &reply->record, &why);
	if (kind == REC_WORKER)
		keep_worker(look, reply, json);
	else if (kind == REC_QUEUE)
		keep_queue(look, reply, json);
	else
		keep_report(look, reply);
}

static void
keep_limit(struct tree_snapshot *look, const struct zk_reply *reply)
{
	struct snapshot_limit *limit;

	HASH_FIND_STR(look->limits, reply->node.queue, limit);
	if (!limit) {
		limit = arena_alloc(&look->arena, sizeof *limit);
		memcpy(limit->name, reply->node.queue, strlen(reply->node.queue) + 1);
		HASH_ADD_STR(look->limits, name, limit);
	}
	limit->max = reply->record.limit.max;
	limit->by = arena_string(&look->arena, reply->record.limit.by);
	limit->mtime_ms = reply->stat.mtime_ms;
}

static void
on_drain(void *context, const struct zk_reply *reply)
{
	struct tree_snapshot *look = context;
	struct snapshot_record *record;

	HASH_FIND_STR(look->records, reply->node.worker, record);
	if (!record || reply->rc != RC_OK || reply->bad)
		return;
	record->drain = reply->record.drain;
	record->drain.at_wall_ms = reply->stat.mtime_ms;
	record->drain.by = arena_string(&look->arena, reply->record.drain.by);
	record->drain.reason = arena_string(&look->arena, reply->record.drain.reason);
}

/* ---- reading ---- */

static void
observe(struct tree_snapshot *look, struct core_event *event)
{
	struct plan *plan = &look->call->plan;
	const int first = plan->count;

	event->now_ms = link_now_ms();
	event->wall_ms = link_wall_ms();
	observer_step(look->observer, event, plan);
	for (int i = first; i < plan->count; i++) {
		struct zk_request *request = &plan->effects[i].request;

		if (plan->effects[i].kind == FX_REQUEST && request->kind == REQ_GET && keeps(request->record_kind))
			request->record_kind = REC_BYTES;
	}
}

static void
on_observed(void *context, const struct zk_reply *reply)
{
	struct tree_snapshot *look = context;
	struct core_event event = {
		.kind = EV_REPLY, .reply = *reply, .more = look->call->outstanding + look->call->unsent > 0
	};

	if (reply->rc == RC_OK && reply->kind == REQ_GET && reply->record.kind == REC_BYTES)
		decode_raw(look, &event.reply);
	else if (reply->rc == RC_OK && !reply->bad && reply->node.kind == NODE_LIMIT)
		keep_limit(look, reply);
	observe(look, &event);
}

/* Bounds the memory of a handle that serves many viewers. A call that has a snapshot must not wait for another. */
static int
wait_for_room(struct zkq_call *call)
{
	struct zkq *handle = call->handle;
	int error = ZKQ_OK;

	while (error == ZKQ_OK && !call->snapshots && handle->snapshot_calls >= SNAPSHOT_CALLS_MAX) {
		if (handle->connected && !call->polling)
			call_progress(call);
		error = call_wait(call, link_now_ms() + SNAPSHOT_POLL_MS);
	}
	handle->snapshot_calls += call->snapshots++ == 0;
	return error;
}

int
tree_snapshot_load(struct zkq_call *call, struct tree_snapshot *look)
{
	enum observed result = OBSERVED_CHANGED;

	look->call = call;
	look->conf.reads_max = READS_MAX;
	const int waited = call->cached ? wait_for_room(call) : ZKQ_OK;
	if (waited != ZKQ_OK)
		return waited;
	for (int tries = 0; result == OBSERVED_CHANGED; tries++) {
		if (tries == TRIES)
			return ZKQ_ETIMEOUT;
		observer_free(look->observer);
		look->observer = observer_new(&look->conf);
		observe(look, &(struct core_event){ .kind = EV_CONNECTED });
		const int error = call_read(call, on_observed, look);
		if (error != ZKQ_OK)
			return error;
		assert(observer_done(look->observer));
		result = observer_result(look->observer);
	}
	if (result != OBSERVED_OK)
		return result == OBSERVED_NO_TREE ? ZKQ_ENOTREE : ZKQ_ENOAUTH;
	for (const struct worker *worker = tree_snapshot_tree(look)->workers; worker; worker = worker->hh.next)
		if (worker->draining && tree_snapshot_record(look, worker))
			plan_get(&call->plan, 0, 0, node_of_worker(NODE_DRAIN_WORKER, worker->name), REC_DRAIN, false);
	return call_read(call, on_drain, look);
}

void
tree_snapshot_free(struct tree_snapshot *look)
{
	if (look->call && look->call->cached)
		look->call->handle->snapshot_calls -= --look->call->snapshots == 0;
	HASH_CLEAR(hh, look->reports);
	HASH_CLEAR(hh, look->records);
	HASH_CLEAR(hh, look->limits);
	HASH_CLEAR(hh, look->queues);
	observer_free(look->observer);
	arena_free(&look->arena);
	memset(look, 0, sizeof *look);
}

/* ---- what was seen ---- */

struct tree *
tree_snapshot_tree(const struct tree_snapshot *look)
{
	return observer_tree(look->observer);
}

struct task *
tree_snapshot_task(const struct tree_snapshot *look, const struct task_id *id)
{
	const struct queue *queue = queue_find(tree_snapshot_tree(look), id->queue);
	const struct segment *segment = queue ? segment_find(queue, id->seg) : NULL;

	return segment ? segment_by_token(segment, id->token) : NULL;
}

const struct snapshot_report *
tree_snapshot_report(const struct tree_snapshot *look, const struct worker *worker)
{
	struct snapshot_report *report;

	HASH_FIND_STR(look->reports, worker->key, report);
	return report;
}

/* One that cannot be read names no life: that whose session is there is the one. */
const struct snapshot_record *
tree_snapshot_record(const struct tree_snapshot *look, const struct worker *worker)
{
	struct snapshot_record *record;

	HASH_FIND_STR(look->records, worker->name, record);
	return record && worker->live == LIVE_THERE && (record->bad || !strcmp(record->record.inc, worker->inc))
	    ? record
	    : NULL;
}

const char *
tree_snapshot_unhealthy(const struct tree_snapshot *look, const struct worker *worker)
{
	const struct snapshot_report *report = tree_snapshot_report(look, worker);
	const struct snapshot_record *record = tree_snapshot_record(look, worker);
	const char *excluded = worker_excluded(tree_snapshot_tree(look), worker);

	if (excluded)
		return excluded;
	if (!report || report->bad)
		return "its report cannot be read";
	if (record && record->bad)
		return "its record cannot be read";
	if (worker->future)
		return "its report is from the future: its clock is ahead of ZooKeeper's";
	return report->report.disk_full ? "its disk is full" : report->report.unfit;
}

int64_t
tree_snapshot_delayed_until(const struct tree_snapshot *look, const struct task *task)
{
	const struct tree *tree = tree_snapshot_tree(look);

	if (task->phase == TASK_CLAIMED)
		return 0;
	const int64_t start_ms = condition_start_ms(tree, task);
	return start_ms ? start_ms : task_is_early(tree, task) ? clock_now(tree) + task->seen_ms - tree->now_ms : 0;
}

enum reason
tree_snapshot_reason(const struct tree_snapshot *look, const struct task *task)
{
	const enum reason reason = observer_reason(look->observer, task);
	const struct snapshot_report *report =
	    reason == REASON_NONE && !task->is_job ? tree_snapshot_report(look, task->aux.claim->worker) : NULL;

	return report && report_unstarted(&report->report, task->aux.claim->n) ? REASON_NOT_STARTED : reason;
}
