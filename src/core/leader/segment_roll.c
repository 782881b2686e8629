/* SPDX-License-Identifier: Apache-2.0 */
/*
 * segment_roll.c: opens new segments (the parent znodes of a queue's tasks), and creates the default queue. Any client
 * that finds the open segment full closes it and opens the next one, in one transaction called a "roll".
 */
#include <assert.h>

#include "core/leader/txn.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"

static void
on_rolled(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct queue *queue = txn->owner;

	assert(queue->rules->segment_roll.pending);
	queue->rules->segment_roll.pending = false;
	if (reply->rc == RC_OK)
		plan_note(d->plan, NOTE_DEBUG, "queue %s: opened segment %u", queue->name, queue->tail_seg + 1);
	/* even after a failure, because a submitter may have opened the segment first */
	read_want(d->tree, queue->tail);
}

void
segment_roll_open(struct txn *txn, const char *queue, uint32_t seg)
{
	static const enum node_kind kinds[] = { NODE_SEGMENT, NODE_RETRY_SEG, NODE_DONE_SEG };

	for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++)
		txn_create(txn, node_of_segment(kinds[i], queue, seg), NULL);
}

void
segment_roll_queue(struct dispatcher *d, struct queue *queue)
{
	const uint32_t from = queue->tail_seg;
	struct record tail = { .kind = REC_TAIL,
		.tail = { .tail = from + 1, .full = queue->rules->memory_budget.full } };
	struct txn *txn = queue->rules->segment_roll.pending ? NULL : txn_new(d, "roll", on_rolled, queue);

	if (!txn)
		return;
	queue->rules->segment_roll.pending = true;
	txn_set(txn, node_of_segment(NODE_SEGMENT, queue->name, from), 0, NULL);
	txn_set(txn, node_of_queue(NODE_TASKS, queue->name), ANY_VERSION, &tail);
	segment_roll_open(txn, queue->name, from + 1);
}

/* ---- the queue "default" ---- */

static void
on_created(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	(void)txn;
	if (reply->rc == RC_OK)
		plan_note(d->plan, NOTICE, "queue default: created");
	read_want_at(d->tree, d->tree->queue_list, d->now_ms + (reply->rc == RC_OK ? 0 : RETRY_PAUSE_MS));
}

static void
create_default(struct dispatcher *d)
{
	const char *name = "default";
	struct record config = { .kind = REC_QUEUE }, tail = { .kind = REC_TAIL };
	struct txn *txn = txn_new(d, "create-queue", on_created, NULL);

	config.queue = (struct rec_queue){ .retain_age_ms = RETAIN_AGE_MS,
		.retain_count = RETAIN_ANY,
		.retain_bytes = RETAIN_ANY,
		.waiting_max = WAITING_DEFAULT_MAX };
	txn_create(txn, node_of_queue(NODE_QUEUE, name), &config);
	txn_create(txn, node_of_queue(NODE_TASKS, name), &tail);
	for (int i = 0; i < QUEUE_PARTS; i++)
		txn_create(txn, queue_part(name, i), NULL);
	segment_roll_open(txn, name, 0);
}

/* Creates the default queue, unless retired/default shows that an operator has deleted it. */
static void
on_default_seen(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	assert(tree->leader->rules.segment_roll.default_lookup == read);
	if (reply->rc == RC_NONODE)
		create_default(tree->leader);
	else if (reply->rc == RC_OK)
		plan_note(tree->plan, NOTICE, "tree: no queue exists; create one with 'zkq queue create'");
	else
		read_want_at(tree, read, tree->now_ms + RETRY_PAUSE_MS);
}

void
segment_roll_find_default(struct dispatcher *d)
{
	if (!d->tree->no_queue)
		return;
	d->tree->no_queue = false;
	if (!d->rules.segment_roll.default_lookup)
		d->rules.segment_roll.default_lookup = read_new(d->tree, REQ_EXISTS,
		    node_of_queue(NODE_RETIRED, "default"), REC_NONE, false, on_default_seen, NULL);
	read_want(d->tree, d->rules.segment_roll.default_lookup);
}
