/* SPDX-License-Identifier: Apache-2.0 */
/*
 * queue_old.c: obsolete typed functions; see queue.c.
 */
#include <stdlib.h>
#include <string.h>

#include "core/placement/policy.h"
#include "core/tree/queue.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"
#include "core/tree/unreadable.h"
#include "core/tree/waiting.h"
#include "lib/api/method.h"
#include "lib/cluster/queue.h"
#include "lib/handle/error.h"
#include "lib/handle/loop.h"
#include "lib/handle/snapshot.h"

struct queue_seen {
	struct queue *queue; /* of the tree */
	const struct snapshot_queue *record;
	int64_t live, held, blocked, delayed, running, results, dead, inbox;
	const struct task *oldest, *next; /* next: the first of those that wait for a worker */
	int64_t oldest_ctime_ms;
	enum reason reason; /* why next does */
};

/* ---- what the tree tells ---- */

static int
compare_queues(const void *a, const void *b)
{
	return strcmp(((const struct queue_seen *)a)->queue->name, ((const struct queue_seen *)b)->queue->name);
}

static bool
comes_before(const struct task *task, const struct task *other)
{
	if (task->segment->seg != other->segment->seg)
		return task->segment->seg < other->segment->seg;
	return task->seq < other->seq;
}

/* Whether it starts first if there is room for both. */
static bool
goes_first(const struct task *task, const struct task *other)
{
	const bool delayed = task->phase == TASK_DELAYED;

	if (delayed != (other->phase == TASK_DELAYED))
		return !delayed;
	if (delayed)
		return task->seen_ms < other->seen_ms;
	return task->priority != other->priority ? task->priority > other->priority : comes_before(task, other);
}

static void
count_task(struct queue_seen *seen, const struct task *task)
{
	const enum task_state state = waiting_state(task);

	seen->live++;
	seen->held += state == STATE_HELD;
	seen->blocked += state == STATE_BLOCKED;
	seen->delayed += state == STATE_DELAYED;
	seen->running += state == STATE_RUNNING || state == STATE_STOPPING;
	if (!seen->oldest || comes_before(task, seen->oldest))
		seen->oldest = task;
	if ((state == STATE_WAITING || state == STATE_DELAYED) && (!seen->next || goes_first(task, seen->next)))
		seen->next = task;
}

int
queue_count_tasks(struct query *query)
{
	struct queues *queues = query->queues;
	struct queue *all = tree_snapshot_tree(query->look)->queues;

	queues->list = arena_alloc(&query->arena, (HASH_COUNT(all) + 1) * sizeof *queues->list);
	if (!queues->list)
		return ZKQ_ENOMEM;
	for (struct queue *queue = all; queue; queue = queue->hh.next) {
		struct queue_seen *seen = &queues->list[queues->count];

		HASH_FIND_STR(query->look->queues, queue->name, seen->record);
		if (!seen->record && unreadable_part(tree_snapshot_tree(query->look), queue))
			seen->record = arena_alloc(&query->arena, sizeof *seen->record);
		if (!seen->record || queue->gone || seen->record->conf.deleted ||
		    (*queues->only && strcmp(queue->name, queues->only) != 0))
			continue;
		seen->queue = queue;
		queues->count++;
		for (const struct segment *segment = queue->segments; segment; segment = segment->hh.next)
			for (uint32_t i = 0; i < segment->task_count; i++)
				count_task(seen, segment->tasks[i]);
	}
	if (queues->count)
		qsort(queues->list, (size_t)queues->count, sizeof *queues->list, compare_queues);
	return ZKQ_OK;
}

static void
fetch_first_wait_reason(void *context)
{
	const struct query *query = context;
	const struct queues *queues = query->queues;

	for (int i = 0; i < queues->count; i++)
		if (queues->list[i].next)
			queues->list[i].reason = tree_snapshot_reason(query->look, queues->list[i].next);
}

int
queue_fetch_reasons(struct query *query)
{
	observer_evaluate(query->look->observer, fetch_first_wait_reason, query);
	return ZKQ_OK;
}

/* ---- what is not in it: inbox and results ---- */

static void
on_dir(void *context, const struct zk_reply *reply)
{
	struct query *query = context;
	struct queue_seen *seen = &query->queues->list[reply->arg];

	if (reply->rc != RC_OK)
		return;
	switch (reply->node.kind) {
	case NODE_INBOX:
		seen->inbox = reply->stat.children;
		break;
	case NODE_DONE_SEG:
		seen->results += reply->stat.children;
		break;
	case NODE_DEAD_SEG:
		seen->dead += reply->stat.children;
		break;
	case NODE_TASK:
		seen->oldest_ctime_ms = reply->stat.ctime_ms;
		break;
	default:
		for (int i = 0; i < reply->child_count; i++)
			if (reply->children[i].kind == NODE_DONE_SEG || reply->children[i].kind == NODE_DEAD_SEG)
				plan_exists(&query->later, 0, reply->arg, reply->children[i], false);
		break;
	}
}

int
queue_fetch_dirs(struct query *query)
{
	const struct queues *queues = query->queues;
	struct plan *plan = &query->reads.plan;

	for (int i = 0; i < queues->count; i++) {
		const struct queue_seen *seen = &queues->list[i];

		plan_exists(plan, 0, (uint64_t)i, node_of_queue(NODE_INBOX, seen->queue->name), false);
		plan_list(plan, 0, (uint64_t)i, node_of_queue(NODE_DONE_ALL, seen->queue->name), false);
		plan_list(plan, 0, (uint64_t)i, node_of_queue(NODE_DEAD_ALL, seen->queue->name), false);
		if (seen->oldest)
			plan_exists(plan, 0, (uint64_t)i, task_node(seen->oldest), false);
	}
	query_request(query, on_dir, query);
	return ZKQ_OK;
}

int
queue_fetch_results(struct query *query)
{
	query_request_later(query, on_dir, query);
	return ZKQ_OK;
}

/* ---- the answer ---- */

static void
count_workers(const struct tree *tree, const struct queue *queue, struct zkq_queue_info *info)
{
	const struct place_class any = { .queue = queue->name };

	for (const struct worker *worker = tree->workers; worker; worker = worker->hh.next) {
		const int64_t free = worker->place.load.free;

		if (worker->live != LIVE_THERE)
			continue;
		for (int i = 0; i < worker->tally_count; i++)
			if (!strcmp(worker->tallies[i].queue, queue->name)) {
				info->done += (int64_t)worker->tallies[i].done;
				info->failed += (int64_t)worker->tallies[i].failed;
			}
		if (worker->draining || worker->unfit || place_allowed(&any, &worker->place, NULL) != REFUSAL_NONE)
			continue;
		info->workers++;
		info->slots += worker->slots;
		info->free_slots += free > 0 ? (int)(free / UNIT) : 0;
	}
}

/* Why the first task does not start: that may be in the inbox still. */
static const char *
queue_reason(const struct tree *tree, const struct queue_seen *seen)
{
	const enum reason reason = seen->next ? seen->reason : !seen->inbox ? REASON_NONE : waiting_in_inbox(tree);

	return reason == REASON_READY ? NULL : reason_word(reason);
}

static void
deliver_queue(const struct query *query, const struct queue_seen *seen)
{
	const struct tree *tree = tree_snapshot_tree(query->look);
	const struct queue *queue = seen->queue;
	const struct rec_queue *conf = &seen->record->conf;
	struct zkq_queue_info info = { .name = queue->name,
		.results = seen->results,
		.dead = seen->dead,
		.inbox = seen->inbox,
		.waiting = seen->live - seen->running - seen->held,
		.running = seen->running,
		.held = seen->held,
		.blocked = seen->blocked,
		.delayed = seen->delayed,
		.deleting = conf->deleting,
		.oldest_ms = -1,
		.json = seen->record->json,
		.weight = queue->round.weight,
		.limit = queue->round.limit,
		.policy = policy_word(queue->round.policy != POLICY_UNSAID ? queue->round.policy : POLICY_DEFAULT),
		.reason = queue_reason(tree, seen),
		.unreadable = unreadable_part(tree, queue) };

	if (queue->paused) {
		const bool ends = queue->pause_end_ms != NEVER;

		info.paused = 1;
		info.paused_by = conf->paused_by;
		info.paused_reason = conf->paused_reason;
		info.paused_until_ms = ends ? queue_pause_end(conf, seen->record->mtime_ms) : 0;
		info.paused_left_ms = ends ? queue->pause_end_ms - tree->now_ms : -1;
	}
	if (seen->oldest_ctime_ms)
		info.oldest_ms = clock_age(tree, seen->oldest_ctime_ms);
	count_workers(tree, queue, &info);
	query->queues->callback(query->context, &info);
}

int
queue_deliver_all(struct query *query)
{
	for (int i = 0; i < query->queues->count; i++)
		deliver_queue(query, &query->queues->list[i]);
	query->total = query->queues->count;
	return ZKQ_OK;
}

struct queues_query {
	struct query query;
	struct tree_snapshot look;
	struct queues queues;
};

int
zkq_queues(struct zkq *handle, zkq_queue_fn *callback, zkq_done_fn *done, void *context)
{
	static query_step_fn *const steps[] = { SNAPSHOT_STEPS, QUEUE_STEPS, NULL };

	if (!callback)
		return ZKQ_EINVAL;
	struct queues_query *of = query_new(sizeof *of, handle, steps, context);
	if (!of)
		return ZKQ_ENOMEM;
	of->query.look = &of->look;
	of->query.free = tree_snapshot_free_query;
	of->query.queues = &of->queues;
	of->queues = (struct queues){ .only = "", .callback = callback };
	query_begin(&of->query, done);
	return ZKQ_OK;
}

int
zkq_queues_sync(struct zkq *handle, int timeout_ms, zkq_queue_fn *callback, void *context)
{
	return loop_query(handle, zkq_queues(handle, callback, NULL, context), loop_deadline(timeout_ms), NULL);
}
