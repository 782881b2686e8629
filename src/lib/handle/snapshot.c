/* SPDX-License-Identifier: Apache-2.0 */
/*
 * snapshot.c: drives an observer to read the cluster state.
 */
#include "config.h"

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
#include "lib/handle/ensemble_clock.h"
#include "lib/handle/handle.h"

#define READS_MAX 4000 /* in one round; the server is idle between rounds, and 1,000 workers need 3,000 */
#define TRIES 3        /* a queue may be recreated while it is being read */
/* Cached calls that hold a snapshot at the same time. 100,000 tasks and 1,000 workers take 45 MB. */
#define SNAPSHOT_CALLS_MAX 2
/* The memory for a listed task, in the tree and in the lists that methods derive from it. */
#define CHILD_BYTES 400

/* ---- records that the tree does not keep ---- */

/*
 * Returns whether the snapshot keeps records of this kind in full. The tree keeps only the members that a leader needs,
 * so these records are requested as bytes and decoded into the snapshot's arena.
 */
static bool
keeps(enum record_kind kind)
{
	return kind == REC_WORKER || kind == REC_REPORT || kind == REC_QUEUE;
}

static enum record_kind
kept_kind(enum node_kind kind)
{
	if (kind == NODE_WORKER)
		return REC_WORKER;
	return kind == NODE_QUEUE ? REC_QUEUE : REC_REPORT;
}

static struct snapshot_queue *
find_or_add_queue(struct tree_snapshot *snapshot, const char *name)
{
	struct snapshot_queue *queue;

	HASH_FIND_STR(snapshot->queues, name, queue);
	if (!queue) {
		queue = arena_alloc(&snapshot->arena, sizeof *queue);
		strcpy(queue->name, name);
		HASH_ADD_STR(snapshot->queues, name, queue);
	}
	return queue;
}

static void
keep_queue(struct tree_snapshot *snapshot, const struct zk_reply *reply, const char *json)
{
	struct snapshot_queue *queue = find_or_add_queue(snapshot, reply->node.queue);

	queue->json = json;
	queue->mtime_ms = reply->stat.mtime_ms;
	queue->conf = reply->record.queue;
}

static void
keep_pause(struct tree_snapshot *snapshot, const struct zk_reply *reply)
{
	struct snapshot_queue *queue = find_or_add_queue(snapshot, reply->node.queue);

	queue->paused_ms = reply->stat.mtime_ms;
	if (reply->bad)
		queue->pause = (struct rec_pause){ 0 };
	else
		queue->pause = reply->record.pause;
	queue->pause.by = arena_string(&snapshot->arena, queue->pause.by);
	queue->pause.reason = arena_string(&snapshot->arena, queue->pause.reason);
}

static void
keep_worker(struct tree_snapshot *snapshot, const struct zk_reply *reply, const char *json)
{
	static const struct rec_worker nothing = { 0 };
	const struct rec_worker *decoded = reply->bad ? &nothing : &reply->record.worker;
	struct snapshot_record *record;

	HASH_FIND_STR(snapshot->records, reply->node.worker, record);
	if (!record) {
		record = arena_alloc(&snapshot->arena, sizeof *record);
		memcpy(record->name, reply->node.worker, sizeof record->name);
		HASH_ADD_STR(snapshot->records, name, record);
	}
	record->bad = reply->bad;
	record->ctime_ms = reply->stat.ctime_ms;
	record->json = reply->bad ? NULL : json;
	memcpy(record->inc, decoded->inc, sizeof record->inc);
	record->slots = decoded->slots;
	record->unserved = decoded->unserved;
}

static void
keep_report(struct tree_snapshot *snapshot, const struct zk_reply *reply)
{
	static const struct rec_report nothing = { .load1 = -1, .cpu_busy = -1, .run_queue = -1 };
	char key[sizeof snapshot->reports->key];
	struct snapshot_report *report;

	snprintf(key, sizeof key, "%s.%s", reply->node.worker, reply->node.inc);
	HASH_FIND_STR(snapshot->reports, key, report);
	if (!report) {
		report = arena_alloc(&snapshot->arena, sizeof *report);
		memcpy(report->key, key, sizeof key);
		HASH_ADD_STR(snapshot->reports, key, report);
	}
	report->bad = reply->bad || !reply->record.report.r;
	report->report = report->bad ? nothing : reply->record.report;
	report->mtime_ms = reply->stat.mtime_ms;
}

/* Decodes a record that was requested as bytes. */
static void
decode_raw(struct tree_snapshot *snapshot, struct zk_reply *reply)
{
	const enum record_kind kind = kept_kind(reply->node.kind);
	const size_t len = reply->record.bytes.len;
	const char *json = arena_copy(&snapshot->arena, reply->record.bytes.data, len);
	const char *why;

	reply->bad = !record_decode(&snapshot->arena, kind, json, len, &reply->record, &why);
	if (kind == REC_WORKER)
		keep_worker(snapshot, reply, json);
	else if (kind == REC_QUEUE)
		keep_queue(snapshot, reply, json);
	else
		keep_report(snapshot, reply);
}

static void
keep_limit(struct tree_snapshot *snapshot, const struct zk_reply *reply)
{
	struct snapshot_limit *limit;

	HASH_FIND_STR(snapshot->limits, reply->node.queue, limit);
	if (!limit) {
		limit = arena_alloc(&snapshot->arena, sizeof *limit);
		memcpy(limit->name, reply->node.queue, strlen(reply->node.queue) + 1);
		HASH_ADD_STR(snapshot->limits, name, limit);
	}
	limit->max = reply->record.limit.max;
	limit->by = arena_string(&snapshot->arena, reply->record.limit.by);
	limit->mtime_ms = reply->stat.mtime_ms;
}

static void
on_drain(void *context, const struct zk_reply *reply)
{
	struct tree_snapshot *snapshot = context;
	struct snapshot_record *record;

	HASH_FIND_STR(snapshot->records, reply->node.worker, record);
	if (!record || !has_record(reply))
		return;
	record->drain = reply->record.drain;
	record->drain.at_wall_ms = reply->stat.mtime_ms;
	record->drain.by = arena_string(&snapshot->arena, reply->record.drain.by);
	record->drain.tag = arena_string(&snapshot->arena, reply->record.drain.tag);
	record->drain.key_queue = arena_string(&snapshot->arena, reply->record.drain.key_queue);
	record->drain.reason = arena_string(&snapshot->arena, reply->record.drain.reason);
}

/* ---- reading ---- */

static void
observe(struct tree_snapshot *snapshot, struct core_event *event)
{
	struct plan *plan = &snapshot->call->plan;
	const int first = plan->count;

	event->now_ms = link_now_ms();
	event->wall_ms = ensemble_clock_now(snapshot->call->handle);
	observer_step(snapshot->observer, event, plan);
	for (int i = first; i < plan->count; i++) {
		struct zk_request *request = &plan->effects[i].request;

		if (plan->effects[i].kind == FX_REQUEST && request->kind == REQ_GET && keeps(request->record_kind))
			request->record_kind = REC_BYTES;
	}
}

static void
on_observed(void *context, const struct zk_reply *reply)
{
	struct tree_snapshot *snapshot = context;
	struct core_event event = {
		.kind = EV_REPLY, .reply = *reply, .more = snapshot->call->outstanding + snapshot->call->unsent > 0
	};

	if (reply->rc == RC_OK && reply->kind == REQ_GET && reply->record.kind == REC_BYTES)
		decode_raw(snapshot, &event.reply);
	else if (has_record(reply) && reply->node.kind == NODE_LIMIT)
		keep_limit(snapshot, reply);
	else if (reply->rc == RC_OK && reply->node.kind == NODE_QUEUE_PAUSE)
		keep_pause(snapshot, reply);
	observe(snapshot, &event);
	if (snapshot->call->source == READ_DIRECT) { /* must_wait() limits the others */
		snapshot->bytes += reply->child_count * CHILD_BYTES;
		call_count_snapshot(snapshot->call, reply->child_count * CHILD_BYTES);
	}
}

/*
 * The limit bounds the memory of a handle that serves many viewers. The calls that fill its cache run one at a time,
 * because a second one would only repeat the requests of the first.
 */
static bool
must_wait(const struct zkq_call *call)
{
	if (call->handle->snapshot_calls >= SNAPSHOT_CALLS_MAX)
		return true;
	if (call->source == READ_PACED)
		return false;

	for (const struct zkq_call *other = call->handle->running; other; other = other->next)
		if (other->snapshots && other->source != READ_PACED)
			return true;
	return false;
}

int
tree_snapshot_reserve(struct zkq_call *call, struct tree_snapshot *snapshot)
{
	struct zkq *handle = call->handle;
	const bool reserved = snapshot->call != NULL;
	int error = ZKQ_OK;

	assert(!reserved || snapshot->call == call);
	snapshot->call = call;
	if (reserved || call->source == READ_DIRECT)
		return ZKQ_OK;

	/* A call that has a snapshot must not wait for another. */
	while (error == ZKQ_OK && !call->snapshots && must_wait(call))
		error = call_wait_turn(call);

	if (call->snapshots == 0)
		handle->snapshot_calls++;
	call->snapshots++;
	return error;
}

int
tree_snapshot_load(struct zkq_call *call, struct tree_snapshot *snapshot)
{
	enum observed result = OBSERVED_CHANGED;

	snapshot->conf.reads_max = READS_MAX;
	const int waited = tree_snapshot_reserve(call, snapshot);
	if (waited != ZKQ_OK)
		return waited;

	for (int tries = 0; result == OBSERVED_CHANGED; tries++) {
		if (tries == TRIES)
			return ZKQ_ETIMEOUT;
		observer_free(snapshot->observer);
		snapshot->observer = observer_new(&snapshot->conf);
		observe(snapshot, &(struct core_event){ .kind = EV_CONNECTED });
		const int error = call_read(call, on_observed, snapshot);
		if (error != ZKQ_OK)
			return error;
		assert(observer_done(snapshot->observer));
		result = observer_result(snapshot->observer);
	}

	if (result != OBSERVED_OK)
		return result == OBSERVED_NO_TREE ? ZKQ_ENOTREE : ZKQ_ENOAUTH;
	for (const struct worker *worker = tree_snapshot_tree(snapshot)->workers; worker; worker = worker->hh.next)
		if (worker->draining && tree_snapshot_record(snapshot, worker))
			plan_get(&call->plan, 0, 0, node_of_worker(NODE_DRAIN_WORKER, worker->name), REC_DRAIN, false);
	return call_read(call, on_drain, snapshot);
}

void
tree_snapshot_free(struct tree_snapshot *snapshot)
{
	struct zkq_call *call = snapshot->call;

	if (call && call->source != READ_DIRECT) {
		call->snapshots--;
		if (call->snapshots == 0)
			call->handle->snapshot_calls--;
	}

	if (snapshot->bytes)
		call_count_snapshot(call, -snapshot->bytes);
	HASH_CLEAR(hh, snapshot->reports);
	HASH_CLEAR(hh, snapshot->records);
	HASH_CLEAR(hh, snapshot->limits);
	HASH_CLEAR(hh, snapshot->queues);
	observer_free(snapshot->observer);
	arena_free(&snapshot->arena);
	memset(snapshot, 0, sizeof *snapshot);
}

/* ---- accessors ---- */

struct tree *
tree_snapshot_tree(const struct tree_snapshot *snapshot)
{
	assert(snapshot->observer);
	return observer_tree(snapshot->observer);
}

struct task *
tree_snapshot_task(const struct tree_snapshot *snapshot, const struct task_id *id)
{
	const struct queue *queue = queue_find(tree_snapshot_tree(snapshot), id->queue);
	const struct segment *segment = queue ? segment_find(queue, id->seg) : NULL;

	return segment ? segment_by_token(segment, id->token) : NULL;
}

const struct snapshot_report *
tree_snapshot_report(const struct tree_snapshot *snapshot, const struct worker *worker)
{
	struct snapshot_report *report;

	HASH_FIND_STR(snapshot->reports, worker->key, report);
	return report;
}

/* An invalid record names no incarnation, so it is attributed to the incarnation that has a session. */
const struct snapshot_record *
tree_snapshot_record(const struct tree_snapshot *snapshot, const struct worker *worker)
{
	struct snapshot_record *record;

	HASH_FIND_STR(snapshot->records, worker->name, record);
	if (!record || worker->live != LIVE_PRESENT)
		return NULL;
	if (!record->bad && strcmp(record->inc, worker->inc) != 0)
		return NULL;
	return record;
}

const char *
tree_snapshot_unhealthy(const struct tree_snapshot *snapshot, const struct worker *worker)
{
	const struct snapshot_report *report = tree_snapshot_report(snapshot, worker);
	const struct snapshot_record *record = tree_snapshot_record(snapshot, worker);
	const char *excluded = worker_excluded(tree_snapshot_tree(snapshot), worker);

	if (excluded)
		return excluded;
	if (!report || report->bad)
		return "its report cannot be read";
	if (record && record->bad)
		return "its record cannot be read";
	if (worker->report_from_future)
		return "its report has a future timestamp: its clock is ahead of ZooKeeper's";
	return report->report.disk_full ? "its disk is full" : report->report.unhealthy_reason;
}

int64_t
tree_snapshot_delayed_until(const struct tree_snapshot *snapshot, const struct task *task)
{
	const struct tree *tree = tree_snapshot_tree(snapshot);

	if (task->phase == TASK_CLAIMED)
		return 0;
	const int64_t start_ms = condition_start_ms(tree, task);
	if (start_ms)
		return start_ms;
	return task_is_early(tree, task) ? clock_now(tree) + task->seen_ms - tree->now_ms : 0;
}

enum reason
tree_snapshot_reason(const struct tree_snapshot *snapshot, const struct task *task)
{
	const enum reason reason = observer_reason(snapshot->observer, task);

	if (reason != REASON_NONE || task->is_job)
		return reason;

	/* The task is claimed, but its worker may not have started it. */
	const struct snapshot_report *report = tree_snapshot_report(snapshot, task->aux.claim->worker);
	if (report && report_unstarted(&report->report, task->aux.claim->n))
		return REASON_NOT_STARTED;
	return REASON_NONE;
}
