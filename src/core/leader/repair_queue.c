/* SPDX-License-Identifier: Apache-2.0 */
/*
 * repair_queue.c: parts of a queue that somebody has deleted. Without them nobody can submit, nor record how a task
 * ended, so they are made again. Not at once: who deletes a whole queue, one znode after the other, would never come to
 * its end.
 *
 * The new open segment has a number above all that ever were, as far as anything tells: the leader, the data of tasks/,
 * the results.
 */
#include <stdlib.h>

#include "core/leader/txn.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/util/alloc.h"

#define MEND_PAUSE_MS 2000

struct queue_repair {
	int64_t at_ms; /* parts are missing, and are made then; 0 = that is done */
	bool said;
	uint32_t seg;    /* the next one, as far as the results tell */
	int32_t version; /* of tasks/ */
	struct read *done, *tail, *last;
};

/* Those that are there refuse it. */
static void
on_created(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct queue *queue = txn->owner;

	if (reply->rc == RC_OK && !queue->mending->said)
		plan_note(d->plan, NOTE_WARNING, "queue %s: parts of it were missing; they are created again",
		    queue->name);
	queue->mending->said |= reply->rc == RC_OK;
}

static void
on_opened(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct queue *queue = txn->owner;

	on_created(d, txn, reply);
	read_want(d->tree, queue->tail); /* tells whether it is there now */
}

/* version: of tasks/; -1 = it is not there. */
static void
open_next(struct dispatcher *d, struct queue *queue, int32_t version)
{
	const struct node tasks = node_of_queue(NODE_TASKS, queue->name);
	const struct record tail = { .kind = REC_TAIL, .tail.tail = queue->mending->seg };
	struct txn *txn = txn_new(d, "repair", on_opened, queue);

	if (version < 0)
		txn_create(txn, tasks, &tail);
	else
		txn_set(txn, tasks, version, &tail);
	segment_roll_open(txn, queue->name, queue->mending->seg);
}

/*
 * Who rolls writes tasks/, too: so when its version is still the same the open segment is lost, and not a listing old.
 */
static void
on_last_segment_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct queue *queue = read->owner;

	if (reply->rc == RC_NONODE)
		open_next(d, queue, queue->mending->version);
}

static void
on_tasks_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct queue *queue = read->owner;

	if (reply->rc == RC_NONODE) {
		open_next(d, queue, -1);
		return;
	}
	if (reply->rc != RC_OK || reply->bad) {
		queue_incomplete(queue, true);
		return;
	}
	if (queue->mending->seg <= reply->record.tail.tail)
		queue->mending->seg = reply->record.tail.tail + 1;
	queue->mending->version = reply->stat.version;
	read_free(d->tree, queue->mending->last);
	queue->mending->last =
	    read_start(d->tree, REQ_EXISTS, node_of_segment(NODE_SEGMENT, queue->name, reply->record.tail.tail),
		REC_NONE, false, on_last_segment_read, queue);
}

static void
on_done_listed(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct queue *queue = read->owner;

	if (reply->rc != RC_OK) {
		queue_incomplete(queue, true);
		return;
	}
	queue->mending->seg = queue->tail_read ? queue->tail_seg + 1 : 0;
	for (int i = 0; i < reply->child_count; i++)
		if (reply->children[i].kind == NODE_DONE_SEG && reply->children[i].seg >= queue->mending->seg)
			queue->mending->seg = reply->children[i].seg + 1;
	if (!queue->mending->tail)
		queue->mending->tail = read_new(tree, REQ_GET, node_of_queue(NODE_TASKS, queue->name), REC_TAIL, false,
		    on_tasks_read, queue);
	read_want(tree, queue->mending->tail);
}

/* False when there is nothing to do now. */
static bool
is_due(struct dispatcher *d, struct queue *queue)
{
	if (queue->incomplete && queue->ours && !queue->deleting && !queue->deleted) {
		if (!queue->mending)
			queue->mending = xcalloc(1, sizeof *queue->mending);
		if (!queue->mending->at_ms)
			queue->mending->at_ms = d->now_ms + MEND_PAUSE_MS;
	}
	queue->incomplete = false;
	if (!queue->mending || !queue->mending->at_ms || queue->deleting || queue->deleted)
		return false;
	if (d->now_ms < queue->mending->at_ms)
		plan_wake(d->plan, queue->mending->at_ms);
	return d->now_ms >= queue->mending->at_ms;
}

void
repair_queue_run(struct dispatcher *d, struct queue *queue)
{
	if (!is_due(d, queue))
		return;
	queue->mending->at_ms = 0;
	queue->mending->said = false;
	for (int i = 0; i < QUEUE_PARTS; i++) {
		struct txn *txn = txn_new(d, "repair", on_created, queue);

		txn_create(txn, queue_part(queue->name, i), NULL);
	}
	if (!queue->tail_lost)
		return;
	queue->tail_lost = false;
	if (!queue->mending->done)
		queue->mending->done = read_new(d->tree, REQ_LIST, node_of_queue(NODE_DONE_ALL, queue->name), REC_NONE,
		    false, on_done_listed, queue);
	read_want(d->tree, queue->mending->done);
}

void
repair_queue_end(struct dispatcher *d, struct queue *queue)
{
	struct queue_repair *mending = queue->mending;

	if (!mending)
		return;
	read_free(d->tree, mending->done);
	read_free(d->tree, mending->tail);
	read_free(d->tree, mending->last);
	free(mending);
	queue->mending = NULL;
}
