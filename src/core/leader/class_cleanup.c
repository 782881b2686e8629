/* SPDX-License-Identifier: Apache-2.0 */
/*
 * class_cleanup.c: when a queue has many classes, those that no task names go; else a queue whose tasks ask for ever
 * new things would take no new kind of task one day.
 *
 *     IDLE ──too many are listed──▶ READING what they say ──▶ CLOSING: they are set, which gives them version 1
 *      ▲                                                         │
 *      └──── DELETING: classes in use are recreated (version 0) ◀┴─ WAITING until all open segments are relisted
 *
 * Every create of a task checks its class at version 0. So a task that those listings do not show is not there and
 * never comes. Meanwhile the data version of classes/ is odd: who leads next sees it, reads all classes and goes on
 * from there.
 */
#include <assert.h>
#include <stdlib.h>

#include "core/leader/txn.h"
#include "core/tree/class.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/segment.h"
#include "core/util/alloc.h"

#define CLOSE_MAX 100  /* in one round: its transaction stays small */
#define AGAIN_MS 60000 /* too many are there, and all are used */
/* the task that it was made for may be on its way, and a slow submitter makes one class after the other */
#define YOUNG_MS 30000

enum class_cleanup_phase {
	UNUSED_IDLE,
	UNUSED_READING,
	UNUSED_CLOSING,
	UNUSED_WAITING,
	UNUSED_DELETING
};

struct candidate {
	struct class_cleanup *unused;
	uint64_t hash;
	struct read *read;
	char *text;  /* NULL = not to be touched */
	bool closed; /* its version is not 0 */
};

struct class_cleanup {
	struct queue *queue;
	struct read *list;
	enum class_cleanup_phase phase;
	bool half;  /* somebody has begun: the version of classes/ is odd */
	bool found; /* READING: one can go */
	struct candidate *candidates;
	uint32_t count, left;       /* left: answers still to come */
	uint32_t tail_mark;         /* WAITING: only a later listing of segments counts */
	int64_t old_zxid;           /* what was made up to there is not young any more */
	int64_t seen_zxid, seen_ms; /* the last that was made when the folder was listed */
};

static void
forget_candidates(struct dispatcher *d, struct class_cleanup *unused)
{
	for (uint32_t i = 0; i < unused->count; i++) {
		read_free(d->tree, unused->candidates[i].read);
		free(unused->candidates[i].text);
	}
	free(unused->candidates);
	unused->candidates = NULL;
	unused->count = unused->left = 0;
	unused->phase = UNUSED_IDLE;
}

/* ---- deleting ---- */

/* Whatever came of it: a listing tells, and whether its version is odd. */
static void
on_deleted(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct class_cleanup *unused = txn->owner;
	uint32_t gone = 0;

	assert(unused->phase == UNUSED_DELETING);
	for (uint32_t i = 0; i < unused->count && reply->rc == RC_OK; i++) {
		struct class *class = class_find(unused->queue, unused->candidates[i].hash);

		if (!unused->candidates[i].closed || (class && class->tasks))
			continue;
		gone++;
		if (class)
			class_free(d->tree, class);
	}
	if (gone)
		plan_note(d->plan, NOTE_INFO, "queue %s: %u classes that no task uses were deleted",
		    unused->queue->name, gone);
	forget_candidates(d, unused);
	read_want_at(d->tree, unused->list, d->now_ms + RETRY_PAUSE_MS);
}

/* Begins the transaction of a step: the folder's version goes from even to odd, and back. */
static struct txn *
begin_step_txn(struct class_cleanup *unused, struct txn *txn, enum class_cleanup_phase phase)
{
	unused->phase = phase;
	txn_set(txn, node_of_queue(NODE_CLASSES, unused->queue->name), ANY_VERSION, NULL);
	return txn;
}

static void
delete_classes(struct dispatcher *d, struct class_cleanup *unused)
{
	assert(unused->phase == UNUSED_WAITING || (unused->phase == UNUSED_READING && !unused->count));

	struct txn *txn = begin_step_txn(unused, txn_new(d, "delete-classes", on_deleted, unused), UNUSED_DELETING);

	for (uint32_t i = 0; i < unused->count; i++) {
		const struct candidate *one = &unused->candidates[i];
		const struct class *class = class_find(unused->queue, one->hash);
		struct node node = node_of_hash(NODE_CLASS, unused->queue->name, one->hash);
		struct record record = { .kind = REC_CLASS, .class = { .hash = one->hash, .text = one->text } };

		if (!one->closed)
			continue;
		txn_delete(txn, node, ANY_VERSION);
		if (class && class->tasks)
			txn_create(txn, node, &record);
	}
}

/* ---- waiting ---- */

/* Whether an answer is there that was sent for after the mark. */
static bool
has_fresh_reply(const struct read *read, uint32_t mark)
{
	return read && read->sent - read->busy > mark;
}

static bool
all_listed(const struct class_cleanup *unused)
{
	const struct queue *queue = unused->queue;

	assert(unused->phase == UNUSED_WAITING);
	if (!has_fresh_reply(queue->tail, unused->tail_mark) || queue->unproven || queue->unread)
		return false;
	for (const struct segment *segment = queue->segments; segment; segment = segment->hh.next)
		if (!segment->gone && !segment->final && !has_fresh_reply(segment->list, segment->unused_mark))
			return false;
	return true;
}

static void
on_closed(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct class_cleanup *unused = txn->owner;
	struct queue *queue = unused->queue;

	assert(unused->phase == UNUSED_CLOSING || (unused->phase == UNUSED_READING && unused->half));
	if (reply->rc != RC_OK) {
		forget_candidates(d, unused);
		read_want_at(d->tree, unused->list, d->now_ms + RETRY_PAUSE_MS);
		return;
	}
	for (uint32_t i = 0; i < unused->count; i++)
		unused->candidates[i].closed = unused->candidates[i].text;
	unused->phase = UNUSED_WAITING;
	unused->tail_mark = queue->tail->sent;
	read_want(d->tree, queue->tail);
	for (struct segment *segment = queue->segments; segment; segment = segment->hh.next) {
		if (segment->gone || segment->final || !segment->list)
			continue;
		segment->unused_mark = segment->list->sent;
		read_want(d->tree, segment->list);
	}
}

/* ---- reading and closing ---- */

static void
close_classes(struct dispatcher *d, struct class_cleanup *unused)
{
	assert(unused->phase == UNUSED_READING && !unused->left);
	assert(unused->found && !unused->half);

	struct txn *txn = begin_step_txn(unused, txn_new(d, "close-classes", on_closed, unused), UNUSED_CLOSING);

	for (uint32_t i = 0; i < unused->count; i++) {
		const struct candidate *one = &unused->candidates[i];
		struct record record = { .kind = REC_CLASS, .class = { .hash = one->hash, .text = one->text } };

		if (one->text)
			txn_set(txn, node_of_hash(NODE_CLASS, unused->queue->name, one->hash), 0, &record);
	}
}

static void
on_class_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct candidate *one = read->owner;
	struct class_cleanup *unused = one->unused;

	assert(one->read == read);
	assert(unused->phase == UNUSED_READING && unused->left > 0);
	one->read = NULL;
	read_free(d->tree, read);
	if (reply->rc == RC_OK && !reply->bad && reply->record.class.hash_matches) {
		bool young = reply->stat.czxid > unused->old_zxid;

		one->closed = reply->stat.version > 0;
		/* What another leader has not closed is none of its candidates. */
		if (one->closed == unused->half && (unused->half || !young))
			one->text = xstrdup(reply->record.class.text);
		unused->found |= one->text != NULL;
	}
	if (--unused->left)
		return;
	if (unused->half) {
		on_closed(d, &(struct txn){ .owner = unused }, &(struct zk_reply){ .rc = RC_OK });
	} else if (unused->found) {
		close_classes(d, unused);
	} else {
		forget_candidates(d, unused);
		read_want_at(d->tree, unused->list, d->now_ms + YOUNG_MS);
	}
}

/*
 * The servers' clock may be set at any time, and a class that seems old would go as often as it is made. So the order
 * of writes counts.
 */
static void
age_candidates(struct dispatcher *d, struct class_cleanup *unused, const struct zk_reply *reply)
{
	if (unused->seen_zxid && d->now_ms < unused->seen_ms + YOUNG_MS)
		return;
	unused->old_zxid = unused->seen_zxid;
	unused->seen_zxid = reply->stat.pzxid;
	unused->seen_ms = d->now_ms;
}

/* Those that this leader has never seen a task of come first: they are the oldest. */
static uint32_t
pick_candidates(const struct class_cleanup *unused, const struct zk_reply *reply, uint32_t most, uint64_t *hashes)
{
	uint32_t count = 0;

	for (int known = 0; known < 2; known++) {
		for (int i = 0; i < reply->child_count && count < most; i++) {
			const struct class *class = reply->children[i].kind == NODE_CLASS
			    ? class_find(unused->queue, reply->children[i].hash)
			    : NULL;

			if (reply->children[i].kind == NODE_CLASS &&
			    (unused->half ? !known : !known == !class && !(class && class->tasks)))
				hashes[count++] = reply->children[i].hash;
		}
	}
	return count;
}

static void
on_classes_listed(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct class_cleanup *unused = read->owner;
	uint32_t most = (uint32_t)reply->child_count;

	assert(unused->list == read);
	if (unused->phase != UNUSED_IDLE || reply->rc != RC_OK)
		return; /* a queue without the folder is broken, or on its way out */
	assert(!unused->candidates && !unused->left);
	age_candidates(d, unused, reply);
	unused->half = reply->stat.version & 1;
	if (!unused->half) {
		if (reply->child_count <= CLASSES_KEPT)
			return;
		most = most - CLASSES_KEPT / 2 < CLOSE_MAX ? most - CLASSES_KEPT / 2 : CLOSE_MAX;
	}
	uint64_t *hashes = arena_alloc(&d->plan->arena, (most + 1) * sizeof *hashes);
	unused->count = pick_candidates(unused, reply, most, hashes);
	if (!unused->count && !unused->half) {
		read_want_at(d->tree, read, d->now_ms + AGAIN_MS);
		return;
	}
	unused->candidates = xcalloc((unused->count + 1), sizeof *unused->candidates);
	unused->phase = UNUSED_READING;
	unused->found = false;
	unused->left = unused->count;
	for (uint32_t i = 0; i < unused->count; i++) {
		struct candidate *one = &unused->candidates[i];

		one->unused = unused;
		one->hash = hashes[i];
		one->read = read_start(d->tree, REQ_GET, node_of_hash(NODE_CLASS, unused->queue->name, one->hash),
		    REC_CLASS, false, on_class_read, one);
	}
	if (!unused->count) /* all of them are gone, and nobody has said that it is over */
		delete_classes(d, unused);
}

/* ---- life ---- */

void
class_cleanup_run(struct dispatcher *d, struct queue *queue)
{
	struct class_cleanup *unused = queue->rules->class_cleanup;

	if (unused->phase == UNUSED_WAITING && all_listed(unused))
		delete_classes(d, unused);
}

void
class_cleanup_notify(struct dispatcher *d, struct queue *queue)
{
	if (queue->rules->class_cleanup)
		read_want(d->tree, queue->rules->class_cleanup->list);
}

void
class_cleanup_start(struct dispatcher *d, struct queue *queue)
{
	struct class_cleanup *unused = xcalloc(1, sizeof *unused);

	assert(!queue->rules->class_cleanup);
	unused->queue = queue;
	unused->list = read_start(d->tree, REQ_LIST, node_of_queue(NODE_CLASSES, queue->name), REC_NONE, true,
	    on_classes_listed, unused);
	queue->rules->class_cleanup = unused;
}

void
class_cleanup_end(struct dispatcher *d, struct queue *queue)
{
	if (!queue->rules->class_cleanup)
		return;
	txn_disown(d, queue->rules->class_cleanup);
	forget_candidates(d, queue->rules->class_cleanup);
	read_free(d->tree, queue->rules->class_cleanup->list);
	free(queue->rules->class_cleanup);
	queue->rules->class_cleanup = NULL;
}
