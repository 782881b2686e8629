/* SPDX-License-Identifier: Apache-2.0 */
/*
 * segment_close.c: deletes a segment when it is closed and its last task has ended. One transaction deletes the segment
 * and the parent znodes that belong to it, and writes the number and size of its results to done/<seg> (the "stamp").
 *
 * Before that, this rule deletes batches (shared payloads) that no task needs any more, and the conditions of tasks
 * that have ended.
 */
#include <assert.h>
#include <sys/param.h>

#include "core/leader/txn.h"
#include "core/tree/condition.h"
#include "core/tree/listing.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/segment.h"

#define DELETES_MAX 250 /* znodes removed by one transaction */
/* Unused batches are collected for this long, so that one transaction can delete several of a segment. */
#define BATCHES_KEPT_MS 1000

/* ---- batches ---- */

/* Drops the deleted batches from the segment's list, and counts those that can be deleted. */
static void
count_batches(struct segment *segment)
{
	uint32_t left = 0;

	segment->batches_free = 0;
	for (uint32_t i = 0; i < segment->batch_count; i++) {
		struct batch_use use = segment->batches[i];

		if (!use.refs && !use.listed)
			continue;
		segment->batches_free += !use.refs && !use.stuck;
		segment->batches[left++] = use;
	}
	segment->batch_count = left;
}

static void
on_batches_deleted(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct segment *segment = txn->owner;
	const bool missing = reply_refused(reply, OP_DELETE, NODE_BATCH, RC_NONODE);
	struct conditions *conditions, *next;
	int item = 0;

	assert(segment->refs > 0);
	segment->refs--;
	for (uint32_t i = 0; i < segment->batch_count; i++) {
		struct batch_use *use = &segment->batches[i];

		if (!use->ending)
			continue;
		bool refused = item++ == reply->refused.item;
		use->ending = false;
		if (reply->rc == RC_OK || (refused && missing)) {
			use->listed = false;
		} else if (refused) {
			use->stuck = true;
			if (!segment->closing.stuck_logged)
				plan_note(d->plan, NOTE_WARNING,
				    "queue %s: batch %s in segment %u cannot be deleted: %s", segment->queue->name,
				    use->batch, segment->seg, rc_word(reply->rc));
		}
	}
	count_batches(segment);
	HASH_ITER (hh, segment->conditions, conditions, next) {
		if (!conditions->ending)
			continue;
		const bool why = item++ == reply->refused.item;
		conditions->ending = false;
		if (reply->rc == RC_OK || (why && reply->rc == RC_NONODE)) {
			condition_forget(d->tree, conditions);
			continue;
		}
		if (why)
			segment->closing.at_ms = d->now_ms + FOREIGN_ZNODE_PAUSE_MS;
		/* a listing may have shown meanwhile that the conditions are gone */
		condition_free_if_empty(d->tree, conditions);
	}
	if (reply->rc != RC_OK && reply->refused.item < 0)
		segment->closing.at_ms = d->now_ms + RETRY_PAUSE_MS;
	segment_changed(d->tree, segment);
}

static void
delete_batches(struct dispatcher *d, struct segment *segment)
{
	assert(!segment->refs && !segment->closing.in_progress);

	struct txn *txn = txn_new(d, "delete-batches", on_batches_deleted, segment);

	for (uint32_t i = 0; i < segment->batch_count; i++) {
		struct batch_use *use = &segment->batches[i];

		if (use->refs || !use->listed || use->stuck)
			continue;
		if (txn->item_count == DELETES_MAX)
			break;
		txn_item(txn, use);
		use->ending = true;
		txn_delete(txn, node_batch(segment->queue->name, segment->seg, use->batch), ANY_VERSION);
	}
	for (struct conditions *left = segment->conditions; left && txn->multi->op_count < DELETES_MAX;
	     left = left->hh.next) {
		if (left->task || left->out || !left->znodes)
			continue;
		txn_item(txn, left);
		left->ending = true;
		for (const struct condition_znode *znode = left->znodes; znode; znode = znode->next)
			txn_delete(txn, condition_node(left, znode), ANY_VERSION);
	}
	segment->refs++;
}

/*
 * Deletes the segment's unused batches and conditions. While the segment has tasks, the deletion is delayed to combine
 * several, because a transaction costs the ensemble more than the operations in it.
 */
static void
clean_batches(struct dispatcher *d, struct segment *segment)
{
	int64_t *at_ms = &segment->closing.batches_at_ms;

	if (!segment->task_count || (*at_ms && d->now_ms >= *at_ms)) {
		*at_ms = 0;
		delete_batches(d, segment);
	} else if (!*at_ms) {
		*at_ms = d->now_ms + BATCHES_KEPT_MS;
		if (!d->rules.segment_close.batches_at_ms)
			d->rules.segment_close.batches_at_ms = *at_ms;
	}
}

/* Marks the segments whose delay for deleting batches has expired as changed, so that they are processed again. */
static void
run_batches(struct dispatcher *d)
{
	struct segment *segment, *next;

	if (d->rules.segment_close.batches_at_ms && d->now_ms >= d->rules.segment_close.batches_at_ms) {
		d->rules.segment_close.batches_at_ms = 0;
		for (struct queue *queue = d->tree->queues; queue; queue = queue->hh.next)
			HASH_ITER (hh, queue->segments, segment, next) {
				int64_t at_ms = segment->closing.batches_at_ms;

				if (at_ms && d->now_ms >= at_ms)
					segment_changed(d->tree, segment);
				else if (at_ms &&
				    (!d->rules.segment_close.batches_at_ms ||
					at_ms < d->rules.segment_close.batches_at_ms))
					d->rules.segment_close.batches_at_ms = at_ms;
			}
	}
	if (d->rules.segment_close.batches_at_ms)
		plan_wake(d->plan, d->rules.segment_close.batches_at_ms);
}

/* ---- retries ---- */

static void
retry_after(struct dispatcher *d, struct segment *segment, int64_t pause_ms)
{
	segment->closing.in_progress = false;
	segment->closing.at_ms = d->now_ms + pause_ms;
	/* The listing renews the watch, which was ignored meanwhile, and causes the segment to be processed again. */
	read_want_at(d->tree, segment->list, segment->closing.at_ms);
}

/* Logs, once, that the segment cannot be deleted without an operator's help, and retries later. */
static void
report_stuck(struct dispatcher *d, struct segment *segment, const char *why)
{
	if (!segment->closing.stuck_logged)
		plan_note(d->plan, NOTE_WARNING, "queue %s: segment %u cannot be deleted: %s; trying again every %d s",
		    segment->queue->name, segment->seg, why, FOREIGN_ZNODE_PAUSE_MS / 1000);
	segment->closing.stuck_logged = true;
	for (uint32_t i = 0; i < segment->batch_count; i++)
		segment->batches[i].stuck = false;
	count_batches(segment);
	retry_after(d, segment, FOREIGN_ZNODE_PAUSE_MS);
}

/* ---- orphaned retry records and job marks ---- */

static void
on_orphans_deleted(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct segment *segment = txn->owner;

	assert(segment->refs > 0 && segment->closing.in_progress);
	segment->refs--;
	if (reply->rc != RC_OK)
		plan_note(d->plan, NOTE_WARNING, "queue %s: retry records of segment %u cannot be deleted: %s",
		    segment->queue->name, segment->seg, rc_word(reply->rc));
	retry_after(d, segment, RETRY_PAUSE_MS);
}

/*
 * Returns whether a child of retry/<seg> may be deleted: a retry record, or a mark that records unsuccessful tasks of a
 * job. A segment is deleted only when no job needs its marks any more.
 */
static bool
is_orphan(const struct node *node)
{
	return node->kind == NODE_RETRY || node->kind == NODE_MARK;
}

static void
on_orphans_listed(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct segment *segment = read->owner;
	int count = 0;

	assert(segment->retries == read && segment->closing.in_progress);
	read_free(tree, read);
	segment->retries = NULL;
	if (reply->rc != RC_OK || segment->task_count || !reply->child_count) {
		segment->closing.retry_missing = reply->rc == RC_NONODE;
		retry_after(d, segment, RETRY_PAUSE_MS);
		return;
	}
	for (int i = 0; i < reply->child_count; i++)
		count += is_orphan(&reply->children[i]);
	if (!count) {
		report_stuck(d, segment, "its retry records include znodes that do not belong to zkq");
		return;
	}
	struct txn *txn = txn_new(d, "delete-retries", on_orphans_deleted, segment);
	for (int i = 0; i < reply->child_count && count > 0; i++)
		if (is_orphan(&reply->children[i]) && count-- <= DELETES_MAX)
			txn_delete(txn, reply->children[i], ANY_VERSION);
	segment->refs += txn != NULL;
}

/* ---- deleting the segment ---- */

static void
handle_refused(struct dispatcher *d, struct segment *segment, const struct zk_reply *reply)
{
	struct closing *closing = &segment->closing;
	const enum node_kind node = reply->refused.node;
	const bool missing = reply->rc == RC_NONODE, full = reply->rc == RC_NOTEMPTY;

	if (node == NODE_RETRY_SEG && full) {
		segment->retries = read_start(d->tree, REQ_LIST, segment_dir(segment, NODE_RETRY_SEG), REC_NONE, false,
		    on_orphans_listed, segment);
		return;
	}
	if (node == NODE_RETRY_SEG && missing)
		closing->retry_missing = true;
	else if (node == NODE_DONE_SEG && missing)
		closing->done_missing = true;
	else if (node == NODE_DONE_SEG && reply->rc == RC_BADVERSION)
		; /* retention has written done/<seg> meanwhile; the retry lists the results again */
	else if (multi_outcome(reply) == MULTI_REFUSED) {
		report_stuck(d, segment, rc_word(reply->rc));
		return;
	}
	retry_after(d, segment, RETRY_PAUSE_MS);
}

static void
on_closed(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct segment *segment = txn->owner;
	struct queue *queue = segment->queue;
	uint32_t seg = segment->seg;

	assert(segment->refs > 0 && segment->closing.in_progress);
	segment->refs--;
	if (reply->rc == RC_OK) {
		plan_note(d->plan, NOTE_DEBUG, "queue %s: segment %u deleted, %lld results kept", queue->name, seg,
		    (long long)segment->closing.result_count);
		listing_vanished(d->tree, segment);
		retention_check_soon(d, queue);
	} else if (reply_refused(reply, OP_DELETE, NODE_SEGMENT, RC_NONODE)) {
		listing_vanished(d->tree, segment);
	} else {
		handle_refused(d, segment, reply);
	}
}

static void
close_segment(struct dispatcher *d, struct segment *segment)
{
	struct closing *closing = &segment->closing;
	struct record stamp = { .kind = REC_STAMP, .stamp.count = closing->result_count };
	struct txn *txn = txn_new(d, "delete-segment", on_closed, segment);

	assert(closing->in_progress && !closing->samples_left);
	assert(segment->seg < segment->queue->tail_seg); /* the open segment is never deleted */
	/*
	 * If done/<seg> was written before, this write raises its version to 2 or more, which normally means that its
	 * results are being removed. The flag shows that they are not.
	 */
	stamp.stamp.results_intact = closing->done_version > 0;
	if (closing->samples_ok)
		stamp.stamp.bytes = closing->sample_bytes * closing->result_count / closing->samples_ok;
	stamp.stamp.bytes += closing->label_count * ZNODE_BYTES;
	stamp.stamp.keepers = closing->stamp.keepers;
	stamp.stamp.since_ms = MAX(closing->stamp.since_ms, segment->closed_ms);
	if (!closing->retry_missing)
		txn_delete(txn, segment_dir(segment, NODE_RETRY_SEG), ANY_VERSION);
	/* The version is not always 0, because an import may have restored tasks to a segment that had been deleted. */
	if (!closing->done_missing)
		txn_set(txn, segment_dir(segment, NODE_DONE_SEG), closing->done_version, &stamp);
	txn_delete(txn, segment_dir(segment, NODE_SEGMENT), ANY_VERSION);
	segment->refs++;
	segment_forget_samples(d->tree, segment);
}

static void
on_sampled(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct segment *segment = read->owner;
	struct closing *closing = &segment->closing;

	assert(closing->samples_left > 0);
	if (reply->rc == RC_OK && reply->node.kind == NODE_DONE_SEG) {
		if (!reply->bad)
			closing->stamp = reply->record.stamp;
	} else if (reply->rc == RC_OK) {
		closing->samples_ok++;
		closing->sample_bytes += reply->stat.length;
	}
	if (!--closing->samples_left)
		close_segment(tree->leader, segment);
}

/* Counts the segment's results, and samples the sizes of a few. */
static void
on_results_listed(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct segment *segment = read->owner;
	struct closing *closing = &segment->closing;

	assert(closing->results == read && closing->in_progress);
	read_free(tree, read);
	closing->results = NULL;
	if (segment->task_count || (reply->rc != RC_OK && reply->rc != RC_NONODE)) {
		retry_after(tree->leader, segment, RETRY_PAUSE_MS);
		return;
	}
	int count = reply->rc == RC_OK ? reply->child_count : 0;
	closing->done_missing = reply->rc == RC_NONODE;
	closing->done_version = reply->stat.version;
	closing->result_count = reply_count_children(reply, NODE_RESULT);
	closing->label_count = reply_count_children(reply, NODE_LABEL);
	closing->sample_bytes = 0;
	segment_forget_samples(tree, segment);
	const int64_t stride = closing->result_count > SAMPLES_MAX ? closing->result_count / SAMPLES_MAX : 1;
	for (int i = 0, results = 0; i < count && closing->sample_count < SAMPLES_MAX; i++) {
		if (reply->children[i].kind != NODE_RESULT || results++ % stride != 0)
			continue;
		struct read *sample =
		    read_new(tree, REQ_EXISTS, reply->children[i], REC_NONE, false, on_sampled, segment);

		closing->samples[closing->sample_count++] = sample;
		read_want(tree, sample);
	}
	/* What retention has recorded about the age of the results must remain in the new stamp. */
	if (closing->done_version > 0)
		closing->samples[closing->sample_count++] = read_start(tree, REQ_GET,
		    segment_dir(segment, NODE_DONE_SEG), REC_STAMP, false, on_sampled, segment);
	closing->samples_left = closing->sample_count;
	if (!closing->samples_left)
		close_segment(tree->leader, segment);
}

static bool
batches_left(const struct segment *segment)
{
	for (uint32_t i = 0; i < segment->batch_count; i++)
		if (!segment->batches[i].stuck)
			return true;
	return false;
}

/* Deletes whatever is no longer needed in a segment that has changed, and finally the segment itself. */
static void
process_segment(struct dispatcher *d, struct segment *segment)
{
	const struct queue *queue = segment->queue;
	struct closing *closing = &segment->closing;

	assert(!segment->gone);
	if (!queue->ready || queue->marking_deleted || segment->refs || closing->in_progress)
		return;
	if (d->now_ms < closing->at_ms) {
		if ((segment->final && !segment->task_count) || segment->batches_free || condition_orphans(segment))
			/* the reply causes the segment to be processed again */
			read_want_at(d->tree, segment->list, closing->at_ms);
		return;
	}
	if (segment->batches_free || condition_orphans(segment)) {
		clean_batches(d, segment);
		return;
	}
	if (!segment->final || segment->task_count || segment->doubts || batches_left(segment) ||
	    segment->seg >= queue->tail_seg || segment->conditions || segment->pins || segment->exit_count)
		return;
	assert(!closing->results);
	closing->in_progress = true;
	closing->results = read_start(d->tree, REQ_LIST, segment_dir(segment, NODE_DONE_SEG), REC_NONE, false,
	    on_results_listed, segment);
}

void
segment_close_run(struct dispatcher *d)
{
	struct segment *segment;

	run_batches(d);
	while ((segment = segment_next_changed(d->tree)))
		process_segment(d, segment);
}
