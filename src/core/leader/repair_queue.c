/* SPDX-License-Identifier: Apache-2.0 */
/*
 * repair_queue.c: recreates parts of a queue that were deleted by hand, without which tasks can be neither submitted
 * nor finished. The repair is delayed, because otherwise an operator who deletes a whole queue znode by znode could
 * never finish.
 *
 * A queue that is being deleted is still repaired, because the deletion waits for the results of its running tasks. But
 * it gets neither an inbox nor an open segment, whose absence is what keeps new tasks out.
 *
 * A new open segment gets a number above all earlier ones that are known from the leader's memory, the data of tasks/
 * or the results.
 */
#include <assert.h>
#include <stdlib.h>

#include "core/leader/txn.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/util/alloc.h"

#define REPAIR_DELAY_MS 2000

struct queue_repair {
	int64_t at_ms; /* when the missing parts will be recreated; 0 = no repair is scheduled */
	bool logged;
	uint32_t seg;    /* the number for the new open segment */
	int32_t version; /* the data version of tasks/ */
	struct read *done, *tail, *last;
};

/* Logs the repair once. Errors are ignored, because the creation of parts that still exist is expected to fail. */
static void
on_created(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct queue *queue = txn->owner;

	assert(queue->rules->repair_queue);
	if (reply->rc == RC_OK && !queue->rules->repair_queue->logged)
		plan_note(d->plan, NOTE_WARNING, "queue %s: recreating missing znodes", queue->name);
	queue->rules->repair_queue->logged |= reply->rc == RC_OK;
}

static void
on_opened(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct queue *queue = txn->owner;

	on_created(d, txn, reply);
	read_want(d->tree, queue->tail); /* the listing shows whether the segment now exists */
}

/* Creates a new open segment. version is the data version of tasks/, or -1 if that znode is missing too. */
static void
open_next(struct dispatcher *d, struct queue *queue, int32_t version)
{
	const struct node tasks = node_of_queue(NODE_TASKS, queue->name);
	const struct record tail = { .kind = REC_TAIL, .tail.tail = queue->rules->repair_queue->seg };
	struct txn *txn = txn_new(d, "repair", on_opened, queue);

	if (version < 0)
		txn_create(txn, tasks, &tail);
	else
		txn_set(txn, tasks, version, &tail);
	segment_roll_open(txn, queue->name, queue->rules->repair_queue->seg);
}

/*
 * Opens a new segment if the one that the data of tasks/ names as open is missing. Opening a segment normally also
 * writes tasks/, so the version check in open_next() distinguishes a deleted segment from an outdated read.
 */
static void
on_last_segment_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct queue *queue = read->owner;

	assert(queue->rules->repair_queue->last == read);
	if (reply->rc == RC_NONODE)
		open_next(d, queue, queue->rules->repair_queue->version);
}

static void
on_tasks_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct queue *queue = read->owner;

	assert(queue->rules->repair_queue->tail == read);
	if (reply->rc == RC_NONODE) {
		open_next(d, queue, -1);
		return;
	}
	if (reply->rc != RC_OK || reply->bad) {
		queue_incomplete(queue, true);
		return;
	}
	if (queue->rules->repair_queue->seg <= reply->record.tail.tail)
		queue->rules->repair_queue->seg = reply->record.tail.tail + 1;
	queue->rules->repair_queue->version = reply->stat.version;
	read_free(d->tree, queue->rules->repair_queue->last);
	queue->rules->repair_queue->last =
	    read_start(d->tree, REQ_EXISTS, node_of_segment(NODE_SEGMENT, queue->name, reply->record.tail.tail),
		REC_NONE, false, on_last_segment_read, queue);
}

static void
on_done_listed(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct queue *queue = read->owner;

	assert(queue->rules->repair_queue->done == read);
	if (reply->rc != RC_OK) {
		queue_incomplete(queue, true);
		return;
	}
	queue->rules->repair_queue->seg = queue->tail_read ? queue->tail_seg + 1 : 0;
	for (int i = 0; i < reply->child_count; i++)
		if (reply->children[i].kind == NODE_DONE_SEG &&
		    reply->children[i].seg >= queue->rules->repair_queue->seg)
			queue->rules->repair_queue->seg = reply->children[i].seg + 1;
	if (!queue->rules->repair_queue->tail)
		queue->rules->repair_queue->tail = read_new(tree, REQ_GET, node_of_queue(NODE_TASKS, queue->name),
		    REC_TAIL, false, on_tasks_read, queue);
	read_want(tree, queue->rules->repair_queue->tail);
}

/* Schedules a repair if the queue has been found incomplete, and returns whether one is due now. */
static bool
is_due(struct dispatcher *d, struct queue *queue)
{
	if (queue->incomplete && queue->ours && !queue->deleted) {
		if (!queue->rules->repair_queue)
			queue->rules->repair_queue = xcalloc(1, sizeof *queue->rules->repair_queue);
		if (!queue->rules->repair_queue->at_ms)
			queue->rules->repair_queue->at_ms = d->now_ms + REPAIR_DELAY_MS;
	}
	queue->incomplete = false;
	if (!queue->rules->repair_queue || !queue->rules->repair_queue->at_ms || queue->deleted)
		return false;
	if (queue->deleting && !queue->claimed)
		return false;
	if (d->now_ms < queue->rules->repair_queue->at_ms)
		plan_wake(d->plan, queue->rules->repair_queue->at_ms);
	return d->now_ms >= queue->rules->repair_queue->at_ms;
}

void
repair_queue_run(struct dispatcher *d, struct queue *queue)
{
	if (!is_due(d, queue))
		return;
	queue->rules->repair_queue->at_ms = 0;
	queue->rules->repair_queue->logged = false;
	for (int i = 0; i < QUEUE_PARTS; i++) {
		const struct node part = queue_part(queue->name, i);

		if (part.kind != NODE_INBOX || !queue->deleting)
			txn_create(txn_new(d, "repair", on_created, queue), part, NULL);
	}
	if (!queue->tail_lost || queue->deleting)
		return;
	queue->tail_lost = false;
	if (!queue->rules->repair_queue->done)
		queue->rules->repair_queue->done = read_new(d->tree, REQ_LIST,
		    node_of_queue(NODE_DONE_ALL, queue->name), REC_NONE, false, on_done_listed, queue);
	read_want(d->tree, queue->rules->repair_queue->done);
}

void
repair_queue_end(struct dispatcher *d, struct queue *queue)
{
	struct queue_repair *repair = queue->rules->repair_queue;

	if (!repair)
		return;
	read_free(d->tree, repair->done);
	read_free(d->tree, repair->tail);
	read_free(d->tree, repair->last);
	free(repair);
	queue->rules->repair_queue = NULL;
}
