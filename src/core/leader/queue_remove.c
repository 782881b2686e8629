/* SPDX-License-Identifier: Apache-2.0 */
/*
 * queue_remove.c: deletes a queue whose record is marked as "deleting".
 *
 *     deleting ──▶ sealed ──▶ no task left (with force: no claim) ──▶ deleted ──▶ its znodes removed ──▶ gone
 *
 * Sealing closes the last segment without opening a new one, so that every submit fails. Without force, the same
 * transaction deletes the empty inbox, so every task that was accepted, by a submit or through the inbox, still runs to
 * completion. With force, claimed tasks are killed, and waiting tasks are removed with the other znodes. The record is
 * changed to "deleted" only when the queue has no claims, so no worker writes to the queue after that. A new leader can
 * resume at any step.
 *
 * done/ is removed first, and each of its children is marked before it is emptied. Otherwise, a submitter resolving an
 * unknown outcome could mistake a removed task for one that was never accepted. retired/<queue> stores the first
 * segment number for a later queue with the same name, so that task ids are never reused.
 */
#include <assert.h>
#include <stdlib.h>

#include "core/leader/sweep.h"
#include "core/leader/txn.h"
#include "core/tree/awaited.h"
#include "core/tree/claim.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"
#include "core/tree/worker.h"
#include "core/util/alloc.h"

#define RECHECK_MS 200
#define KILLS_MAX 64 /* kill orders sent per KILL_ROUND_MS */
#define KILL_ROUND_MS 1000

struct deletion {
	struct queue *queue;
	bool busy; /* a transaction, listing or sweep is pending */
	bool sealed, inbox_gone, tried, logged;
	bool retired_exists;
	/* a transaction may or may not have been applied; do nothing until the queue's record has been reread */
	bool rereading;
	uint32_t records_read; /* queue->records_read when the reread was requested */
	uint32_t tried_tail;
	int64_t at_ms;
	int64_t dependents_deadline_ms; /* the end of the wait for dependent tasks; 0 = the wait has not begun */
	/* For removing the znodes of a deleted queue: */
	int64_t remaining_bytes; /* as of queue_remove_remaining_bytes() */
	struct read *top, *list;
	struct sweep *sweep;
	struct node parent_znode; /* the child of the queue's znode that is being emptied */
	struct node *parts;       /* the children of 'parent_znode' that have children themselves */
	int part_count, part_at;
};

static struct deletion *
deletion_of(struct queue *queue)
{
	if (!queue->rules->queue_remove) {
		queue->rules->queue_remove = xcalloc(1, sizeof *queue->rules->queue_remove);
		queue->rules->queue_remove->queue = queue;
	}
	return queue->rules->queue_remove;
}

void
queue_remove_end(struct dispatcher *d, struct queue *queue)
{
	struct deletion *deletion = queue->rules->queue_remove;

	if (!deletion)
		return;
	txn_disown(d, deletion);
	sweep_free(d, deletion->sweep);
	read_free(d->tree, deletion->top);
	read_free(d->tree, deletion->list);
	free(deletion->parts);
	free(deletion);
	queue->rules->queue_remove = NULL;
}

int64_t
queue_remove_remaining_bytes(const struct queue *queue)
{
	return queue->rules->queue_remove && queue->deleted ? queue->rules->queue_remove->remaining_bytes : 0;
}

static void
retry_later(struct dispatcher *d, struct deletion *deletion, int64_t pause_ms)
{
	deletion->at_ms = d->now_ms + pause_ms;
	plan_wake(d->plan, deletion->at_ms);
}

/* ---- sealing ---- */

static void
seal_refused(struct dispatcher *d, struct deletion *deletion, const struct zk_reply *reply)
{
	struct queue *queue = deletion->queue;
	struct segment *segment = segment_find(queue, queue->tail_seg);
	bool inbox = reply->refused.node == NODE_INBOX;

	if (inbox && reply->rc == RC_NONODE) {
		deletion->inbox_gone = true;
	} else if (inbox && reply->rc == RC_NOTEMPTY) {
		if (!deletion->logged)
			plan_note(d->plan, NOTICE, "queue %s: will be deleted when its inbox is empty", queue->name);
		deletion->logged = true;
		retry_later(d, deletion, RETRY_PAUSE_MS);
	} else {
		/*
		 * The segment was already closed, with or without a successor, or the outcome is unknown. New listings
		 * show which, before the next attempt.
		 */
		deletion->tried = true;
		deletion->tried_tail = queue->tail_seg;
		read_want(d->tree, queue->tail);
		if (segment)
			read_want(d->tree, segment->list);
		retry_later(d, deletion, RECHECK_MS);
	}
}

static void
on_sealed(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct deletion *deletion = txn->owner;
	struct queue *queue = deletion->queue;
	struct segment *segment = segment_find(queue, queue->tail_seg);

	assert(deletion->busy);
	deletion->busy = false;
	if (reply->rc != RC_OK) {
		seal_refused(d, deletion, reply);
		return;
	}
	deletion->sealed = true;
	if (segment)
		read_want(d->tree, segment->list); /* obtain the final listing */
	plan_note(d->plan, NOTICE, "queue %s: being deleted; no longer accepting tasks", queue->name);
}

/*
 * Returns whether the listings requested after a failed attempt to close the last segment (to seal the queue) are still
 * pending. Retrying before they arrive would request them again, which on slow servers could repeat forever.
 */
static bool
awaits_listings(const struct deletion *deletion, const struct segment *tail)
{
	const struct queue *queue = deletion->queue;

	return deletion->tried && deletion->tried_tail == queue->tail_seg &&
	    (queue->tail->busy || queue->tail->dirty || tail->list->busy || tail->list->dirty);
}

/*
 * Returns whether an attempt to seal the queue against new tasks has taken effect despite an error or a lost reply: new
 * listings show that the segment is closed and is still the queue's last one.
 */
static bool
was_sealed(const struct deletion *deletion, const struct segment *tail)
{
	const struct queue *queue = deletion->queue;

	return deletion->tried && deletion->tried_tail == queue->tail_seg && tail->final && queue->broken == RC_OK &&
	    !queue->unproven && !queue->tail->busy && !queue->tail->dirty && !tail->list->busy && !tail->list->dirty;
}

static void
seal_queue(struct dispatcher *d, struct deletion *deletion)
{
	struct queue *queue = deletion->queue;
	struct segment *tail = segment_find(queue, queue->tail_seg);
	struct txn *txn;

	assert(!deletion->sealed && !deletion->busy);
	if (tail && tail->list && was_sealed(deletion, tail)) {
		deletion->sealed = true;
		retry_later(d, deletion, 0);
		return;
	}
	if (!tail || !tail->list || awaits_listings(deletion, tail)) {
		retry_later(d, deletion, RETRY_PAUSE_MS);
		return;
	}
	txn = txn_new(d, "seal", on_sealed, deletion);
	if (!queue->delete_force && !deletion->inbox_gone)
		txn_delete(txn, node_of_queue(NODE_INBOX, queue->name), ANY_VERSION);
	txn_set(txn, node_of_segment(NODE_SEGMENT, queue->name, queue->tail_seg), 0, NULL);
	deletion->busy = true;
}

/* ---- remaining tasks ---- */

static void
kill_claims(struct dispatcher *d, struct queue *queue)
{
	int count = 0;

	assert(queue->delete_force);
	for (struct worker *worker = d->tree->workers; worker; worker = worker->hh.next)
		for (struct claim *claim = worker->claims; claim && !worker->unsettled && count < KILLS_MAX;
		     claim = claim->hh.next)
			if (claim->task->segment->queue == queue && claim->phase == CLAIM_HELD &&
			    !(claim->orders & 1 << VERB_KILL)) {
				order_claim(d, claim, VERB_KILL, "cancelled");
				count++;
			}
}

/* Returns whether the queue has tasks, or may have some. Only a listing of a closed segment proves that it is empty. */
static bool
has_tasks(const struct queue *queue)
{
	for (const struct segment *segment = queue->segments; segment; segment = segment->hh.next)
		if (segment->task_count || (!segment->final && !segment->gone))
			return true;
	return false;
}

/* Returns whether no pending transaction refers to the queue's state in memory. */
static bool
is_idle(struct queue *queue)
{
	for (const struct segment *segment = queue->segments; segment; segment = segment->hh.next)
		if (segment->refs)
			return false;
	return !queue->rules->segment_roll.pending && create_idle(queue) && inbox_idle(queue) &&
	    request_apply_idle(queue) && retention_idle(queue) && schedule_idle(queue);
}

/* ---- freeing the queue's state ---- */

void
queue_remove_stop_rules(struct dispatcher *d, struct queue *queue)
{
	inbox_end(d, queue);
	alert_end(d, queue);
	hook_end(d, queue);
	alias_end(d, queue);
	retention_end(d, queue);
	schedule_end(d, queue);
	class_cleanup_end(d, queue);
}

/*
 * Frees the state of a queue whose record is marked as deleted. If claims or transactions still refer to the queue,
 * which means that the record was edited by hand, waits for them first.
 */
static void
mark_deleted(struct dispatcher *d, struct queue *queue)
{
	if (queue->claimed || !is_idle(queue)) {
		plan_wake(d->plan, d->now_ms + RETRY_PAUSE_MS);
		return;
	}
	queue_remove_end(d, queue);
	deletion_of(queue)->remaining_bytes = queue->rules->memory_budget.used_bytes;
	queue_remove_stop_rules(d, queue);
	request_end(d->tree, queue);
	queue_forget(d->tree, queue);
	queue->needs_cleanup = queue->marking_deleted = false;
	plan_note(d->plan, NOTICE, "queue %s: deleted; removing its znodes", queue->name);
}

/* Reads the queue's record again, to find out whether a transaction was applied. */
static void
reread_record(struct dispatcher *d, struct deletion *deletion)
{
	deletion->rereading = true;
	deletion->records_read = deletion->queue->records_read;
	read_want(d->tree, deletion->queue->config);
}

static void
on_marked_deleted(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct deletion *deletion = txn->owner;
	struct queue *queue = deletion->queue;

	assert(deletion->busy);
	deletion->busy = false;
	if (reply->rc == RC_OK) {
		queue->next = queue->tail_seg + 1;
		queue->needs_cleanup = true;
		mark_deleted(d, queue);
		return;
	}
	reread_record(d, deletion);
	queue->marking_deleted = multi_outcome(reply) == MULTI_UNKNOWN;
	retry_later(d, deletion, reply->rc == RC_BADVERSION ? RECHECK_MS : RETRY_PAUSE_MS);
}

static void
send_mark_deleted(struct dispatcher *d, struct deletion *deletion)
{
	assert(deletion->sealed && !deletion->busy);
	assert(!deletion->queue->claimed && is_idle(deletion->queue));

	struct queue *queue = deletion->queue;
	struct record record = { .kind = REC_QUEUE, .queue = { .deleted = true, .next = queue->tail_seg + 1 } };
	struct txn *txn = txn_new(d, "end-queue", on_marked_deleted, deletion);

	txn_set(txn, node_of_queue(NODE_QUEUE, queue->name), queue->config_version, &record);
	deletion->busy = queue->marking_deleted = true;
}

/*
 * Returns whether tasks of other queues may still need the queue's results. The wait has a deadline of its own, because
 * another team could otherwise extend it forever by adding new dependencies.
 */
static bool
waits_for_dependents(const struct dispatcher *d, struct deletion *deletion)
{
	if (!d->tree->ready)
		return true; /* not all conditions have been read */
	if (!deletion->dependents_deadline_ms)
		deletion->dependents_deadline_ms = d->now_ms + FOREIGN_DEPENDENCY_WAIT_MS;
	return d->now_ms < deletion->dependents_deadline_ms && awaited_needs(d->tree, deletion->queue, -1);
}

static void
prepare_deletion(struct dispatcher *d, struct deletion *deletion)
{
	struct queue *queue = deletion->queue;

	assert(queue->deleting && queue->ready && !queue->deleted);
	queue->marking_deleted = false;
	if (!deletion->sealed) {
		seal_queue(d, deletion);
	} else if (queue->claimed) {
		if (queue->delete_force)
			kill_claims(d, queue);
		retry_later(d, deletion, KILL_ROUND_MS);
	} else if (!queue->delete_force && has_tasks(queue)) {
		retry_later(d, deletion, KILL_ROUND_MS);
	} else if (!is_idle(queue) || waits_for_dependents(d, deletion)) {
		retry_later(d, deletion, RECHECK_MS);
	} else {
		send_mark_deleted(d, deletion);
	}
}

/* ---- removing the znodes ---- */

static void
report_stuck(struct dispatcher *d, struct deletion *deletion, const char *what)
{
	if (!deletion->logged)
		plan_note(d->plan, NOTE_WARNING, "queue %s: deleted, but %s cannot be removed; retrying every %d s",
		    deletion->queue->name, what, FOREIGN_ZNODE_PAUSE_MS / 1000);
	deletion->logged = true;
	deletion->busy = false;
	deletion->remaining_bytes = 0; /* no queue must wait for this */
	d->tree->size_changed = true;
	retry_later(d, deletion, FOREIGN_ZNODE_PAUSE_MS);
}

static void
on_gone(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct deletion *deletion = txn->owner;
	struct queue *queue = deletion->queue;

	assert(deletion->busy);
	deletion->busy = false;
	if (reply->rc == RC_OK || reply_refused(reply, OP_DELETE, NODE_QUEUE, RC_NONODE)) {
		plan_note(d->plan, NOTICE, "queue %s: all znodes removed", queue->name);
		queue->gone = d->tree->size_changed = true;
		queue_remove_end(d, queue);
		read_want(d->tree, d->tree->queue_list);
		return;
	}
	bool retired = reply->refused.node == NODE_RETIRED;
	if (retired)
		deletion->retired_exists = reply->rc == RC_NODEEXISTS;
	if (multi_outcome(reply) == MULTI_UNKNOWN)
		reread_record(d, deletion); /* if the delete succeeded, a new queue may already have this name */
	retry_later(d, deletion, retired ? 0 : RETRY_PAUSE_MS);
}

static void
delete_queue_znode(struct dispatcher *d, struct deletion *deletion)
{
	assert(!deletion->busy);

	struct queue *queue = deletion->queue;
	struct record next = { .kind = REC_TAIL, .tail.tail = queue->next };
	struct node retired = node_of_queue(NODE_RETIRED, queue->name);
	struct txn *txn = txn_new(d, "delete-queue", on_gone, deletion);

	if (deletion->retired_exists)
		txn_set(txn, retired, ANY_VERSION, &next);
	else
		txn_create(txn, retired, &next);
	txn_delete(txn, node_of_queue(NODE_QUEUE, queue->name), ANY_VERSION);
	deletion->busy = true;
}

static void next_part(struct dispatcher *d, struct deletion *deletion);

static void
on_swept(struct dispatcher *d, void *owner, bool is_gone)
{
	struct deletion *deletion = owner;
	bool parent_znode = deletion->part_at > deletion->part_count;

	assert(deletion->sweep && deletion->busy);
	sweep_free(d, deletion->sweep);
	deletion->sweep = NULL;
	if (!is_gone)
		report_stuck(d, deletion, "a znode that does not belong to zkq");
	else if (parent_znode)
		deletion->busy = false; /* continue with the next child of the queue */
	else
		next_part(d, deletion);
}

static void
sweep_node(struct dispatcher *d, struct deletion *deletion, struct node parent_znode)
{
	struct sweep_conf conf = { .parent_znode = parent_znode, .end = on_swept, .owner = deletion };

	assert(!deletion->sweep && deletion->busy);
	deletion->sweep = sweep_new(d, &conf);
}

static void
on_part_marked(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct deletion *deletion = txn->owner;

	assert(deletion->part_at > 0 && deletion->part_at <= deletion->part_count);
	if (reply->rc == RC_OK || reply->rc == RC_NONODE) {
		sweep_node(d, deletion, deletion->parts[deletion->part_at - 1]);
		return;
	}
	deletion->busy = false;
	retry_later(d, deletion, RETRY_PAUSE_MS);
}

static void
next_part(struct dispatcher *d, struct deletion *deletion)
{
	struct record stamp = { .kind = REC_STAMP, .stamp.removing = true };
	int at = deletion->part_at++;

	if (at >= deletion->part_count) {
		sweep_node(d, deletion, deletion->parent_znode);
		return;
	}
	if (deletion->parts[at].kind != NODE_DONE_SEG) {
		sweep_node(d, deletion, deletion->parts[at]);
		return;
	}
	struct txn *txn = txn_new(d, "mark-results", on_part_marked, deletion);
	/* Two writes guarantee a data version of at least 2, which shows submitters that results are being removed. */
	txn_set(txn, deletion->parts[at], ANY_VERSION, &stamp);
	txn_set(txn, deletion->parts[at], ANY_VERSION, &stamp);
}

/* Returns whether znodes of this kind have children, and so must be emptied before their parent. */
static bool
has_children(enum node_kind kind)
{
	return kind == NODE_DONE_SEG || kind == NODE_RETRY_SEG || kind == NODE_SEGMENT || kind == NODE_SHARD ||
	    kind == NODE_KEY_DIR;
}

static void
on_parts_listed(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct deletion *deletion = read->owner;
	int count = 0;

	assert(deletion->list == read && deletion->busy);
	read_free(d->tree, read);
	deletion->list = NULL;
	if (reply->rc != RC_OK) {
		deletion->busy = false;
		retry_later(d, deletion, reply->rc == RC_NONODE ? 0 : RETRY_PAUSE_MS);
		return;
	}
	free(deletion->parts);
	deletion->parts = xcalloc(((size_t)reply->child_count + 1), sizeof *deletion->parts);
	for (int i = 0; i < reply->child_count; i++)
		if (has_children(reply->children[i].kind))
			deletion->parts[count++] = reply->children[i];
	deletion->part_count = count;
	deletion->part_at = 0;
	next_part(d, deletion);
}

/*
 * Starts to remove the next child of the queue's znode, or deletes the queue if none is left. The file header explains
 * why done/ comes first.
 */
static void
on_top_listed(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	static const enum node_kind order[] = { NODE_DONE_ALL, NODE_KEYS, NODE_REQUESTS, NODE_SCHEDULES, NODE_CURSORS,
		NODE_HOOKS, NODE_RETRY_ALL, NODE_INBOX, NODE_MOVED, NODE_CLASSES, NODE_TASKS, NODE_JOBS, NODE_LOGKEYS,
		NODE_STOREKEYS, NODE_QUEUE_PAUSE, NODE_SIGNING_KEY };
	struct deletion *deletion = read->owner;

	assert(deletion->top == read && deletion->busy);
	deletion->busy = false;
	if (reply->rc != RC_OK) {
		read_want(d->tree, deletion->queue->config);
		retry_later(d, deletion, RETRY_PAUSE_MS);
		return;
	}
	for (size_t k = 0; k < sizeof order / sizeof *order; k++)
		for (int i = 0; i < reply->child_count; i++)
			if (reply->children[i].kind == order[k]) {
				deletion->parent_znode = reply->children[i];
				deletion->list = read_start(d->tree, REQ_LIST, deletion->parent_znode, REC_NONE, false,
				    on_parts_listed, deletion);
				deletion->busy = true;
				return;
			}
	if (reply->child_count)
		report_stuck(d, deletion, "a child znode that does not belong to zkq");
	else
		delete_queue_znode(d, deletion);
}

static void
remove_rest(struct dispatcher *d, struct deletion *deletion)
{
	assert(deletion->queue->deleted && !deletion->busy);
	if (!deletion->top)
		deletion->top = read_new(d->tree, REQ_LIST, node_of_queue(NODE_QUEUE, deletion->queue->name), REC_NONE,
		    false, on_top_listed, deletion);
	read_want(d->tree, deletion->top);
	deletion->busy = true;
}

/* ---- the rule ---- */

/* Returns whether the read that reread_record() requested is still pending. */
static bool
is_reading_record(struct deletion *deletion)
{
	deletion->rereading = deletion->rereading && deletion->records_read == deletion->queue->records_read;
	return deletion->rereading;
}

void
queue_remove_run(struct dispatcher *d, struct queue *queue)
{
	struct deletion *deletion = queue->rules->queue_remove;

	/* The record is no longer marked as deleted. A removal can be pending here only if it was edited by hand. */
	if (queue->needs_reload && !(deletion && deletion->busy)) {
		queue_remove_end(d, queue);
		queue_revive(d->tree, queue);
	}
	if (queue->needs_cleanup)
		mark_deleted(d, queue);
	if (!queue->deleted && (!queue->deleting || !queue->ready)) {
		queue->marking_deleted = false;
		queue_remove_end(d, queue);
		return;
	}
	deletion = deletion_of(queue);
	if (deletion->busy || is_reading_record(deletion))
		return;
	if (d->now_ms < deletion->at_ms)
		plan_wake(d->plan, deletion->at_ms);
	else if (queue->deleted)
		remove_rest(d, deletion);
	else
		prepare_deletion(d, deletion);
}
