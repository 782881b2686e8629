/* SPDX-License-Identifier: Apache-2.0 */
/*
 * class_cleanup.c: deletes classes that no task uses, once a queue has many. Without this, a queue whose tasks keep
 * asking for different requirements would eventually reach the class limit and reject new kinds of task.
 *
 *     IDLE ──too many are listed──▶ READING their data ──▶ CLOSING: rewriting them raises their version to 1
 *      ▲                                                         │
 *      └──── DELETING: classes in use are recreated (version 0) ◀┴─ WAITING until all open segments are relisted
 *
 * Every transaction that creates a task checks that its class has version 0. After a class is closed, the new listings
 * therefore show all of its tasks, and no more can appear. The data version of classes/ is odd during a cleanup, so
 * that a new leader notices an unfinished one, reads all classes and completes it.
 */
#include <assert.h>
#include <stdlib.h>

#include "core/leader/txn.h"
#include "core/tree/class.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/segment.h"
#include "core/util/alloc.h"

#define CLOSE_MAX 100    /* classes per cleanup; keeps the transaction small */
#define RECHECK_MS 60000 /* delay before the next attempt if there are too many classes, but all are in use */
/*
 * A class is kept for at least this long after its creation. Its first task may not have been submitted yet, because a
 * slow submitter creates its classes one by one.
 */
#define YOUNG_MS 30000

enum class_cleanup_phase {
	CLEANUP_IDLE,
	CLEANUP_READING,
	CLEANUP_CLOSING,
	CLEANUP_WAITING,
	CLEANUP_DELETING
};

struct candidate {
	struct class_cleanup *cleanup;
	uint64_t hash;
	struct read *read;
	char *text;  /* the data of the class; NULL = leave the class alone */
	bool closed; /* the class znode's data version is not 0, so no new task can use the class */
};

struct class_cleanup {
	struct queue *queue;
	struct read *list;
	enum class_cleanup_phase phase;
	bool unfinished; /* a cleanup has begun: the data version of classes/ is odd */
	bool found;      /* in READING: at least one class can be deleted */
	struct candidate *candidates;
	uint32_t count, left; /* left: the number of pending reads */
	uint32_t tail_mark; /* in WAITING: queue->tail->sent when the classes were closed; only later listings count */
	int64_t old_zxid;   /* classes created up to this zxid are at least YOUNG_MS old */
	/* the zxid of the last change to classes/ in an earlier listing, and the time of that listing */
	int64_t seen_zxid, seen_ms;
};

static void
forget_candidates(struct dispatcher *d, struct class_cleanup *cleanup)
{
	for (uint32_t i = 0; i < cleanup->count; i++) {
		read_free(d->tree, cleanup->candidates[i].read);
		free(cleanup->candidates[i].text);
	}
	free(cleanup->candidates);
	cleanup->candidates = NULL;
	cleanup->count = cleanup->left = 0;
	cleanup->phase = CLEANUP_IDLE;
}

/* ---- deleting ---- */

/*
 * Handles the reply to the deletion. Whatever the outcome, the classes are listed again, which shows whether the
 * cleanup is still unfinished.
 */
static void
on_deleted(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct class_cleanup *cleanup = txn->owner;
	uint32_t gone = 0;

	assert(cleanup->phase == CLEANUP_DELETING);
	for (uint32_t i = 0; i < cleanup->count && reply->rc == RC_OK; i++) {
		struct class *class = class_find(cleanup->queue, cleanup->candidates[i].hash);

		if (!cleanup->candidates[i].closed || (class && class->tasks))
			continue;
		gone++;
		if (class)
			class_free(d->tree, class);
	}
	if (gone)
		plan_note(d->plan, NOTE_INFO, "queue %s: deleted %u unused classes", cleanup->queue->name, gone);
	forget_candidates(d, cleanup);
	read_want_at(d->tree, cleanup->list, d->now_ms + RETRY_PAUSE_MS);
}

/*
 * Enters the given phase, and adds a write of the parent znode classes/ to txn. That znode's data version becomes odd
 * when a cleanup begins, and even when it ends.
 */
static struct txn *
begin_step_txn(struct class_cleanup *cleanup, struct txn *txn, enum class_cleanup_phase phase)
{
	cleanup->phase = phase;
	txn_set(txn, node_of_queue(NODE_CLASSES, cleanup->queue->name), ANY_VERSION, NULL);
	return txn;
}

static void
delete_classes(struct dispatcher *d, struct class_cleanup *cleanup)
{
	assert(cleanup->phase == CLEANUP_WAITING || (cleanup->phase == CLEANUP_READING && !cleanup->count));

	struct txn *txn = begin_step_txn(cleanup, txn_new(d, "delete-classes", on_deleted, cleanup), CLEANUP_DELETING);

	for (uint32_t i = 0; i < cleanup->count; i++) {
		const struct candidate *one = &cleanup->candidates[i];
		const struct class *class = class_find(cleanup->queue, one->hash);
		struct node node = node_of_hash(NODE_CLASS, cleanup->queue->name, one->hash);
		struct record record = { .kind = REC_CLASS, .class = { .hash = one->hash, .text = one->text } };

		if (!one->closed)
			continue;
		txn_delete(txn, node, ANY_VERSION);
		if (class && class->tasks)
			txn_create(txn, node, &record);
	}
}

/* ---- waiting ---- */

/* Returns whether the read has received a reply to a request that was sent after read->sent had the value mark. */
static bool
has_fresh_reply(const struct read *read, uint32_t mark)
{
	return read && read->sent - read->busy > mark;
}

static bool
all_listed(const struct class_cleanup *cleanup)
{
	const struct queue *queue = cleanup->queue;

	assert(cleanup->phase == CLEANUP_WAITING);
	if (!has_fresh_reply(queue->tail, cleanup->tail_mark) || queue->unproven || queue->unread)
		return false;
	for (const struct segment *segment = queue->segments; segment; segment = segment->hh.next)
		if (!segment->gone && !segment->final && !has_fresh_reply(segment->list, segment->unused_mark))
			return false;
	return true;
}

static void
on_closed(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct class_cleanup *cleanup = txn->owner;
	struct queue *queue = cleanup->queue;

	assert(cleanup->phase == CLEANUP_CLOSING || (cleanup->phase == CLEANUP_READING && cleanup->unfinished));
	if (reply->rc != RC_OK) {
		forget_candidates(d, cleanup);
		read_want_at(d->tree, cleanup->list, d->now_ms + RETRY_PAUSE_MS);
		return;
	}
	for (uint32_t i = 0; i < cleanup->count; i++)
		cleanup->candidates[i].closed = cleanup->candidates[i].text;
	cleanup->phase = CLEANUP_WAITING;
	cleanup->tail_mark = queue->tail->sent;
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
close_classes(struct dispatcher *d, struct class_cleanup *cleanup)
{
	assert(cleanup->phase == CLEANUP_READING && !cleanup->left);
	assert(cleanup->found && !cleanup->unfinished);

	struct txn *txn = begin_step_txn(cleanup, txn_new(d, "close-classes", on_closed, cleanup), CLEANUP_CLOSING);

	for (uint32_t i = 0; i < cleanup->count; i++) {
		const struct candidate *one = &cleanup->candidates[i];
		struct record record = { .kind = REC_CLASS, .class = { .hash = one->hash, .text = one->text } };

		if (one->text)
			txn_set(txn, node_of_hash(NODE_CLASS, cleanup->queue->name, one->hash), 0, &record);
	}
}

static void
on_class_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct candidate *one = read->owner;
	struct class_cleanup *cleanup = one->cleanup;

	assert(one->read == read);
	assert(cleanup->phase == CLEANUP_READING && cleanup->left > 0);
	one->read = NULL;
	read_free(d->tree, read);
	if (reply->rc == RC_OK && !reply->bad && reply->record.class.hash_matches) {
		bool young = reply->stat.czxid > cleanup->old_zxid;

		one->closed = reply->stat.version > 0;
		/*
		 * When completing another leader's cleanup, select only the classes that it has closed to new tasks.
		 * Otherwise select only open classes that are old enough.
		 */
		if (one->closed == cleanup->unfinished && (cleanup->unfinished || !young))
			one->text = xstrdup(reply->record.class.text);
		cleanup->found |= one->text != NULL;
	}
	if (--cleanup->left)
		return;
	if (cleanup->unfinished) {
		on_closed(d, &(struct txn){ .owner = cleanup }, &(struct zk_reply){ .rc = RC_OK });
	} else if (cleanup->found) {
		close_classes(d, cleanup);
	} else {
		forget_candidates(d, cleanup);
		read_want_at(d->tree, cleanup->list, d->now_ms + YOUNG_MS);
	}
}

/*
 * Advances old_zxid, at most once in YOUNG_MS. Age is measured by zxid and the local monotonic clock instead of ctime,
 * because the servers' clock can jump; a new class that looked old would be deleted each time it is created.
 */
static void
age_candidates(struct dispatcher *d, struct class_cleanup *cleanup, const struct zk_reply *reply)
{
	if (cleanup->seen_zxid && d->now_ms < cleanup->seen_ms + YOUNG_MS)
		return;
	cleanup->old_zxid = cleanup->seen_zxid;
	cleanup->seen_zxid = reply->stat.pzxid;
	cleanup->seen_ms = d->now_ms;
}

/*
 * Stores the hashes of up to 'most' classes to examine, and returns their number. Unused classes of which this leader
 * has never seen a task come first, because they are the oldest. If an unfinished cleanup is resumed, all classes are
 * examined.
 */
static uint32_t
pick_candidates(const struct class_cleanup *cleanup, const struct zk_reply *reply, uint32_t most, uint64_t *hashes)
{
	uint32_t count = 0;

	for (int known = 0; known < 2; known++) {
		for (int i = 0; i < reply->child_count && count < most; i++) {
			if (reply->children[i].kind != NODE_CLASS)
				continue;
			const struct class *class = class_find(cleanup->queue, reply->children[i].hash);
			const bool unused = known ? class && !class->tasks : !class;

			if (cleanup->unfinished ? !known : unused)
				hashes[count++] = reply->children[i].hash;
		}
	}
	return count;
}

static void
on_classes_listed(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct class_cleanup *cleanup = read->owner;
	uint32_t most = (uint32_t)reply->child_count;

	assert(cleanup->list == read);
	if (cleanup->phase != CLEANUP_IDLE || reply->rc != RC_OK)
		return; /* a queue without classes/ is damaged or being deleted */
	assert(!cleanup->candidates && !cleanup->left);
	age_candidates(d, cleanup, reply);
	cleanup->unfinished = reply->stat.version & 1;
	if (!cleanup->unfinished) {
		if (reply->child_count <= CLASSES_KEPT)
			return;
		most = most - CLASSES_KEPT / 2 < CLOSE_MAX ? most - CLASSES_KEPT / 2 : CLOSE_MAX;
	}
	uint64_t *hashes = arena_alloc(&d->plan->arena, (most + 1) * sizeof *hashes);
	cleanup->count = pick_candidates(cleanup, reply, most, hashes);
	if (!cleanup->count && !cleanup->unfinished) {
		read_want_at(d->tree, read, d->now_ms + RECHECK_MS);
		return;
	}
	cleanup->candidates = xcalloc((cleanup->count + 1), sizeof *cleanup->candidates);
	cleanup->phase = CLEANUP_READING;
	cleanup->found = false;
	cleanup->left = cleanup->count;
	for (uint32_t i = 0; i < cleanup->count; i++) {
		struct candidate *one = &cleanup->candidates[i];

		one->cleanup = cleanup;
		one->hash = hashes[i];
		one->read = read_start(d->tree, REQ_GET, node_of_hash(NODE_CLASS, cleanup->queue->name, one->hash),
		    REC_CLASS, false, on_class_read, one);
	}
	if (!cleanup->count) /* no class is left, but the cleanup must still be marked as finished */
		delete_classes(d, cleanup);
}

/* ---- the rule ---- */

void
class_cleanup_run(struct dispatcher *d, struct queue *queue)
{
	struct class_cleanup *cleanup = queue->rules->class_cleanup;

	if (cleanup->phase == CLEANUP_WAITING && all_listed(cleanup))
		delete_classes(d, cleanup);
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
	struct class_cleanup *cleanup = xcalloc(1, sizeof *cleanup);

	assert(!queue->rules->class_cleanup);
	cleanup->queue = queue;
	cleanup->list = read_start(d->tree, REQ_LIST, node_of_queue(NODE_CLASSES, queue->name), REC_NONE, true,
	    on_classes_listed, cleanup);
	queue->rules->class_cleanup = cleanup;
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
