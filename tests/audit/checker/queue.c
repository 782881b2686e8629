/* SPDX-License-Identifier: Apache-2.0 */
/*
 * queue.c: checks changes to queues, classes, segments and batches; see queue.h.
 */
#include "tests/audit/checker/queue.h"

#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "tests/audit/checker/finding.h"
#include "tests/audit/checker/record.h"
#include "tests/audit/checker/session.h"

struct segment *
queue_segment(struct audit *audit, const char *queue, uint32_t seg)
{
	struct segment *segment, key;

	memset(&key.key, 0, sizeof key.key);
	strcpy(key.key.queue, queue);
	key.key.seg = seg;
	HASH_FIND(hh, audit->segments, &key.key, sizeof key.key, segment);
	if (!segment) {
		segment = xcalloc(1, sizeof *segment);
		segment->key = key.key;
		HASH_ADD(hh, audit->segments, key, sizeof segment->key, segment);
	}
	return segment;
}

struct queue *
queue_get(struct audit *audit, const char *name)
{
	struct queue *queue;

	HASH_FIND_STR(audit->queues, name, queue);
	if (!queue) {
		queue = xcalloc(1, sizeof *queue);
		strcpy(queue->name, name);
		HASH_ADD_STR(audit->queues, name, queue);
	}
	return queue;
}

bool
queue_may_be_deleted(struct audit *audit, const char *name)
{
	const struct queue *queue = queue_get(audit, name);

	return queue->deleted || (!queue->told && !audit->totals.whole);
}

struct batch *
queue_batch(struct segment *segment, const char *name)
{
	struct batch *batch;

	HASH_FIND_STR(segment->batches, name, batch);
	if (!batch) {
		batch = xcalloc(1, sizeof *batch);
		strcpy(batch->name, name);
		HASH_ADD_STR(segment->batches, name, batch);
	}
	return batch;
}

struct class *
queue_class(const struct audit *audit, const char *queue, uint64_t hash)
{
	struct class *class, key;

	memset(&key.key, 0, sizeof key.key);
	strcpy(key.key.queue, queue);
	key.key.hash = hash;
	HASH_FIND(hh, audit->classes, &key.key, sizeof key.key, class);
	return class;
}

/* ---- records ---- */

static void
config_changed(struct step *step, struct queue *queue, const struct change *change)
{
	if (change->kind == CHANGE_DELETE) {
		if (step->actor != ACTOR_LEADER)
			session_by_hand(step, NULL, "I6", change->path, "deleted");
		queue->known = queue->deleting = queue->deleted = false;
		queue->open = 0;
		return;
	}
	if (change->kind == CHANGE_CREATE)
		queue->known = true;
	queue->told = true;
	const json_t *record = record_read(step->audit, change);
	queue->deleting = json_is_true(json_object_get(record, "deleting"));
	bool deleted = json_is_true(json_object_get(record, "deleted"));
	if (deleted && !queue->deleted && step->actor != ACTOR_LEADER)
		session_by_hand(step, NULL, "I6", change->path, "marked as deleted");
	if (deleted && queue->known && queue->open)
		session_fault(step, "I4", "queue %s is marked as deleted while it has an open segment", queue->name);
	queue->deleted = deleted;
}

static void
class_changed(struct step *step, const struct change *change, const struct node *node)
{
	struct class *class = queue_class(step->audit, node->queue, node->hash);
	const json_t *record = record_read(step->audit, change);
	char mode[20], on_lost[20];

	if (change->kind != CHANGE_CREATE || !record_string(record, "mode", mode, sizeof mode))
		return;
	if (!class) {
		class = xcalloc(1, sizeof *class);
		strcpy(class->key.queue, node->queue);
		class->key.hash = node->hash;
		HASH_ADD(hh, step->audit->classes, key, sizeof class->key, class);
	}
	if (strcmp(mode, "non-exclusive") == 0)
		class->mode = MODE_OVERLAP;
	else if (strcmp(mode, "at-most-once") == 0)
		class->mode = MODE_AT_MOST_ONCE;
	else
		class->mode = MODE_EXCLUSIVE;
	class->marks = class->mode == MODE_AT_MOST_ONCE ||
	    (record_string(record, "on_lost", on_lost, sizeof on_lost) && strcmp(on_lost, "requeue") != 0);
}

/* ---- tasks/<seg> ---- */

/* Returns true if the transaction checks that the segment is open (version 0), as every submit must. */
static bool
checks_segment_open(const struct step *step, const struct node *node)
{
	for (int i = 0; i < step->txn->count; i++)
		if (step->txn->changes[i].kind == CHANGE_CHECK && step->nodes[i].kind == NODE_SEGMENT &&
		    step->nodes[i].seg == node->seg && strcmp(step->nodes[i].queue, node->queue) == 0)
			return step->txn->changes[i].version == 0;
	return false;
}

void
queue_check_open(struct step *step, const struct change *change, const struct node *node, bool *by_hand)
{
	if (!checks_segment_open(step, node))
		session_by_hand(step, by_hand, "I4", change->path, "created without a check that its segment is open");
}

static void
segment_created(struct step *step, struct segment *segment, struct queue *queue, const struct change *change)
{
	if (segment->gone)
		session_fault(step, "I4", "segment %s is created a second time, so task ids are reused", change->path);
	if (queue->known && !step_find(step, CHANGE_CREATE, NODE_QUEUE, queue->name, UINT32_MAX, NULL) &&
	    !step_find(step, CHANGE_SET, NODE_TASKS, queue->name, UINT32_MAX, NULL) &&
	    /* the parent tasks/ may have been recreated after a manual deletion */
	    !step_find(step, CHANGE_CREATE, NODE_TASKS, queue->name, UINT32_MAX, NULL))
		session_by_hand(step, NULL, "I4", change->path, "created without updating the tail record");
	segment->exists = segment->known = true;
	segment->closed = false;
	queue->open++;
	queue->touched = true;
}

static void
segment_closed(struct step *step, struct segment *segment, struct queue *queue)
{
	if (!segment->closed && segment->known)
		queue->open--;
	segment->exists = segment->closed = true;
	queue->touched = true;
	if (!segment->live)
		segment->empty_ms = step->txn->wall_ms;
}

static void
segment_deleted(struct step *step, struct segment *segment, struct queue *queue, const struct change *change)
{
	if (step->actor != ACTOR_LEADER)
		session_by_hand(step, NULL, "I6", change->path, "deleted");
	else if (!segment->closed && segment->known && !queue_may_be_deleted(step->audit, queue->name))
		finding_fault(step, "I4", "segment %s is deleted while it is open", change->path);
	if (!segment->closed && segment->known)
		queue->open--;
	queue->touched = true;
	segment->exists = false;
	segment->gone = true;
	segment->empty_ms = 0;
}

/* ---- batches and done/<seg> ---- */

static void
batch_changed(struct step *step, const struct change *change, const struct node *node)
{
	struct segment *segment = queue_segment(step->audit, node->queue, node->seg);
	struct batch *batch = queue_batch(segment, node->batch);

	batch->exists = change->kind != CHANGE_DELETE;
	if (change->kind == CHANGE_CREATE)
		queue_check_open(step, change, node, NULL);
	if (change->kind == CHANGE_SET)
		session_by_hand(step, NULL, "I6", change->path, "changed");
	if (change->kind != CHANGE_DELETE)
		return;
	if (step->actor != ACTOR_LEADER)
		session_by_hand(step, NULL, "I6", change->path, "deleted");
	else if (batch->refs > 0 && !queue_may_be_deleted(step->audit, node->queue))
		finding_fault(step, "I3", "%s is deleted, but still holds the payloads of %d tasks", change->path,
		    batch->refs);
	HASH_DEL(segment->batches, batch);
	free(batch);
}

static void
done_changed(struct step *step, const struct change *change, const struct node *node)
{
	struct segment *segment = queue_segment(step->audit, node->queue, node->seg);

	if (change->kind == CHANGE_CREATE) {
		segment->done_exists = true;
		segment->done_version = 0;
		return;
	}
	if (step->actor != ACTOR_LEADER)
		session_by_hand(step, NULL, "I6", change->path, change->kind == CHANGE_SET ? "marked" : "deleted");
	if (change->kind == CHANGE_SET) {
		segment->done_exists = true;
		segment->done_version = change->version;
	} else if (change->kind == CHANGE_DELETE) {
		segment->done_exists = false;
	}
}

void
queue_changed(struct step *step, const struct change *change, const struct node *node)
{
	struct queue *queue = queue_get(step->audit, node->queue);
	struct segment *segment =
	    node->kind == NODE_SEGMENT ? queue_segment(step->audit, node->queue, node->seg) : NULL;

	switch (node->kind) {
	case NODE_QUEUE:
		config_changed(step, queue, change);
		break;
	case NODE_CLASS:
		class_changed(step, change, node);
		break;
	case NODE_SEGMENT:
		if (change->kind == CHANGE_CREATE)
			segment_created(step, segment, queue, change);
		else if (change->kind == CHANGE_SET)
			segment_closed(step, segment, queue);
		else
			segment_deleted(step, segment, queue, change);
		break;
	case NODE_BATCH:
		batch_changed(step, change, node);
		break;
	case NODE_DONE_SEG:
		done_changed(step, change, node);
		break;
	default:
		break;
	}
}

/* ---- checks after the transaction ---- */

void
queue_check(struct step *step)
{
	struct audit *audit = step->audit;

	for (struct queue *queue = audit->queues; queue; queue = queue->hh.next) {
		if (!queue->touched || audit->importing)
			continue;
		queue->touched = false;
		if (!queue->known || queue->deleting || queue->deleted || queue->open == 1)
			continue;
		if (session_blame(step) == BLAME_HAND) {
			session_by_hand(step, NULL, "I4", queue->name, "left without exactly one open segment");
			queue->known = false; /* stop checking this queue */
			continue;
		}
		finding_fault(step, "I4", "queue %s has %d open segments", queue->name, queue->open);
	}
	for (int i = 0; i < step->txn->count; i++) {
		const struct node *node = &step->nodes[i];

		if (node->kind != NODE_TASK || step->txn->changes[i].kind == CHANGE_CHECK)
			continue;
		struct segment *segment = queue_segment(audit, node->queue, node->seg);
		segment->empty_ms = segment->closed && segment->exists && !segment->live ? step->txn->wall_ms : 0;
	}
}

void
queue_end(struct audit *audit)
{
	const int64_t since_ms = audit->now_ms - LEFT_GRACE_MS;

	for (const struct segment *segment = audit->segments; segment; segment = segment->hh.next)
		if (segment->known && segment->empty_ms && segment->empty_ms < since_ms &&
		    !queue_get(audit, segment->key.queue)->deleting)
			finding_end(audit, "I20", 0, "segment %u of queue %s is closed and empty, but was not removed",
			    segment->key.seg, segment->key.queue);
}

void
queue_forget_batches(struct segment *segment)
{
	struct batch *batch, *next;

	HASH_ITER (hh, segment->batches, batch, next) {
		HASH_DEL(segment->batches, batch);
		free(batch);
	}
}

void
queue_forget_all(struct audit *audit)
{
	struct segment *segment, *next_segment;
	struct queue *queue, *next_queue;
	struct class *class, *next_class;

	HASH_ITER (hh, audit->segments, segment, next_segment) {
		queue_forget_batches(segment);
		HASH_DEL(audit->segments, segment);
		free(segment);
	}
	HASH_ITER (hh, audit->queues, queue, next_queue) {
		HASH_DEL(audit->queues, queue);
		free(queue);
	}
	HASH_ITER (hh, audit->classes, class, next_class) {
		HASH_DEL(audit->classes, class);
		free(class);
	}
}
