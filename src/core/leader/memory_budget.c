/* SPDX-License-Identifier: Apache-2.0 */
/*
 * memory_budget.c: what the tree takes of each ZooKeeper server's memory, and who may add nothing to it for now.
 *
 * How large tasks are is known from a few of them (core/tree/size.h); retention.c looks at a few dead letters of each
 * folder. A queue that may take no more is called full in the record of its tail, which submitters read.
 */
#include <assert.h>

#include "core/leader/txn.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/segment.h"

#define SCALE_MS 50                                   /* between two times that it is added up */
#define CONDITION_BYTES 60                            /* its name is longer than that of others */
#define LETTER_BYTES (ZNODE_BYTES + TAIL_OTHER_BYTES) /* what an end adds to a task that did not end well */

/* ---- what they take ---- */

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
	    (segment->task_count - shared) * mean(segment->looked_bytes, segment->looked);
}

/* Tasks, dead letters, and what has failed since these were looked at. */
static int64_t
queue_bytes(const struct dispatcher *d, struct queue *queue)
{
	uint64_t failed = queue->counts.failed + queue->counts.dead - queue->rules->retention.failed_before;
	int64_t bytes = 0, tasks = 0;

	for (const struct segment *segment = queue->segments; segment; segment = segment->hh.next) {
		bytes += segment_bytes(segment);
		tasks += segment->task_count;
	}
	if (tasks)
		queue->rules->memory_budget.task_bytes = bytes / tasks;
	int64_t news = (int64_t)failed * (queue->rules->memory_budget.task_bytes + LETTER_BYTES);
	if (news > d->tree_bytes / 16)
		retention_letters_grew(queue);
	return bytes + news + queue->rules->retention.letters_bytes + inbox_bytes(queue);
}

/* Who is full stays so until there is room for more than a moment. */
static bool
is_full(int64_t bytes, int64_t most, bool full)
{
	return bytes >= (full ? most - most / 16 : most);
}

/* ---- telling submitters ---- */

static void
on_published(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct queue *queue = txn->owner;

	assert(queue->rules->memory_budget.publishing);
	queue->rules->memory_budget.publishing = false;
	d->tree->size_changed = true;
	if (reply->rc == RC_OK) {
		queue->told_full = txn->flag;
		plan_note(d->plan, NOTICE,
		    txn->flag
			? "queue %s: full: tasks take %lld MB of each ZooKeeper server's memory; no more are accepted"
			: "queue %s: accepts tasks again: they take %lld MB",
		    queue->name, (long long)d->rules.memory_budget.tasks_bytes / 1000000);
	} else if (reply->refused.node == NODE_SEGMENT) {
		read_want(d->tree, queue->tail); /* somebody has rolled */
	}
}

/* Who rolls does so at the version that it knows, so this is not written over. */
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
	int64_t most = d->tree_bytes * 8 / 10, of_one = d->tree_bytes * 7 / 10, all = 0;

	if (!d->tree->size_changed || !d->tree->ready)
		return;
	if (d->now_ms < d->rules.memory_budget.next_ms) {
		plan_wake(d->plan, d->rules.memory_budget.next_ms);
		return;
	}
	d->tree->size_changed = false;
	d->rules.memory_budget.next_ms = d->now_ms + SCALE_MS;
	for (struct queue *queue = d->tree->queues; queue; queue = queue->hh.next)
		all += queue->rules->memory_budget.bytes = queue_bytes(d, queue);
	d->rules.memory_budget.tasks_bytes = all;
	for (struct queue *queue = d->tree->queues; queue; queue = queue->hh.next) {
		queue->rules->memory_budget.full =
		    is_full(queue->rules->memory_budget.bytes, of_one, queue->rules->memory_budget.full) ||
		    is_full(all, most, queue->rules->memory_budget.full);
		if (queue->ready && !queue->gone && !queue->deleting && !queue->deleted &&
		    !queue->rules->memory_budget.publishing && !queue->rules->segment_roll.pending &&
		    queue->rules->memory_budget.full != queue->told_full)
			publish_state(d, queue);
	}
}
