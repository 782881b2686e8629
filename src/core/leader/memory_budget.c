/* SPDX-License-Identifier: Apache-2.0 */
/*
 * memory_budget.c: estimates the memory that the tree uses on each ZooKeeper server, and stops submissions before it
 * exceeds the budget.
 *
 * Task sizes are extrapolated from samples (core/tree/size.h), and retention.c measures the open failures of each
 * segment. A queue is full when it uses 70 % of the budget, or when all queues together use 80 %. The second condition
 * does not apply to a queue that uses less than its equal share of another 10 %, so that no queue can be shut out by
 * others. The leader sets a flag in the tail record of a full queue, which submitters read.
 */
#include <assert.h>

#include "core/leader/txn.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/segment.h"

#define ESTIMATE_INTERVAL_MS 50 /* the minimum interval between two estimates */
#define CONDITION_BYTES 60      /* allows for the long name of a condition znode */

/* ---- estimates ---- */

static int64_t
mean(int64_t bytes, uint32_t count)
{
	return count ? bytes / count : 0;
}

static int64_t
segment_bytes(const struct segment *segment)
{
	int64_t shared = 0, bytes = 0;

	for (uint32_t i = 0; i < segment->batch_count; i++) {
		shared += segment->batches[i].refs;
		bytes += ZNODE_BYTES + segment->batches[i].bytes;
	}
	assert(shared <= segment->task_count);
	bytes += (segment->condition_count + (segment->pins ? segment->mark_count : 0)) *
	    (int64_t)(ZNODE_BYTES + CONDITION_BYTES);
	return bytes + segment->retry_bytes + segment->task_count * (int64_t)ZNODE_BYTES +
	    (segment->task_count - shared) * mean(segment->sampled_bytes, segment->sample_count);
}

/* Returns the estimated size of the queue's tasks, inbox and open failures. */
static int64_t
queue_bytes(struct queue *queue)
{
	int64_t bytes = 0, tasks = 0;

	for (const struct segment *segment = queue->segments; segment; segment = segment->hh.next) {
		bytes += segment_bytes(segment);
		tasks += segment->task_count;
	}
	if (tasks)
		queue->rules->memory_budget.task_bytes = bytes / tasks;
	return bytes + queue->rules->retention.failure_bytes + inbox_bytes(queue);
}

/*
 * Closes the open segment early if it collects too many failures, because retention sees only closed segments. A
 * failure contains its task, and rejections have no sequence number that would fill the segment.
 */
static void
limit_new_failures(struct dispatcher *d, struct queue *queue)
{
	struct memory_budget_queue *budget = &queue->rules->memory_budget;
	const int64_t rejections = queue->rules->retention.rejections;
	const int64_t rejected_bytes = queue->rules->retention.rejected_bytes;
	const int64_t bytes = (int64_t)(queue->counts.failed - budget->failed_before) * budget->task_bytes +
	    rejected_bytes - budget->rejected_bytes_before;

	if (budget->seg == queue->tail_seg) {
		if (bytes <= d->tree_bytes / 16 && rejections - budget->rejections_before < SEGMENT_SIZE)
			return;
		segment_roll_queue(d, queue);
	}
	budget->seg = queue->tail_seg;
	budget->failed_before = queue->counts.failed;
	budget->rejections_before = rejections;
	budget->rejected_bytes_before = rejected_bytes;
}

/*
 * Returns whether bytes has reached the limit. For hysteresis, a queue that is already full stays full until it is 1/16
 * below the limit.
 */
static bool
is_full(int64_t bytes, int64_t limit, bool full)
{
	return bytes >= (full ? limit - limit / 16 : limit);
}

/* ---- publishing the full flag ---- */

static void
on_published(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct queue *queue = txn->owner;

	assert(queue->rules->memory_budget.publishing);
	queue->rules->memory_budget.publishing = false;
	d->tree->size_changed = true;
	if (reply->rc == RC_OK) {
		queue->marked_full = txn->flag;
		plan_note(d->plan, NOTICE,
		    txn->flag ? "queue %s: full: tasks use %lld MB of each ZooKeeper server's memory; rejecting new "
				"tasks"
			      : "queue %s: accepting tasks again: they use %lld MB",
		    queue->name, (long long)d->rules.memory_budget.tasks_bytes / 1000000);
	} else if (reply->refused.node == NODE_SEGMENT) {
		read_want(d->tree, queue->tail); /* the segment has been closed */
	}
}

/*
 * Writes the full flag to the queue's tail record, which names its open segment. A client that opens the next segment
 * at the same time cannot overwrite the flag, because it writes the record only at the version that it has read.
 */
static void
publish_state(struct dispatcher *d, struct queue *queue)
{
	assert(queue->ready && !queue->rules->memory_budget.publishing);

	struct record record = { .kind = REC_TAIL,
		.tail = { .tail = queue->tail_seg, .full = queue->rules->memory_budget.full } };
	struct txn *txn = txn_new(d, "set-full", on_published, queue);

	txn->flag = queue->rules->memory_budget.full;
	txn_check(txn, node_of_segment(NODE_SEGMENT, queue->name, queue->tail_seg), 0);
	txn_set(txn, node_of_queue(NODE_TASKS, queue->name), ANY_VERSION, &record);
	queue->rules->memory_budget.publishing = true;
}

void
memory_budget_run(struct dispatcher *d)
{
	int64_t limit = d->tree_bytes * 8 / 10, queue_limit = d->tree_bytes * 7 / 10, all = 0;

	if (!d->tree->size_changed || !d->tree->ready)
		return;
	if (d->now_ms < d->rules.memory_budget.next_ms) {
		plan_wake(d->plan, d->rules.memory_budget.next_ms);
		return;
	}
	d->tree->size_changed = false;
	d->rules.memory_budget.next_ms = d->now_ms + ESTIMATE_INTERVAL_MS;
	for (struct queue *queue = d->tree->queues; queue; queue = queue->hh.next)
		all += queue->rules->memory_budget.bytes = queue_bytes(queue);
	d->rules.memory_budget.tasks_bytes = all;
	for (struct queue *queue = d->tree->queues; queue; queue = queue->hh.next) {
		const int64_t share = d->tree_bytes / 10 / HASH_COUNT(d->tree->queues);
		const int64_t bytes = queue->rules->memory_budget.bytes;
		const bool full = queue->rules->memory_budget.full;

		queue->rules->memory_budget.full =
		    is_full(bytes, queue_limit, full) || (is_full(all, limit, full) && is_full(bytes, share, full));
		if (!queue->ready || queue->gone || queue->deleting || queue->deleted)
			continue;
		limit_new_failures(d, queue);
		if (!queue->rules->memory_budget.publishing && !queue->rules->segment_roll.pending &&
		    queue->rules->memory_budget.full != queue->marked_full)
			publish_state(d, queue);
	}
}
