/* SPDX-License-Identifier: Apache-2.0 */
/*
 * archive.h: the leader's part in having results recorded. It asks the store for passes, follows the store's mark,
 * notices when that makes no progress, and notes the gaps in the records. Only retention.c changes this state. See "The
 * history of results" and "Spilling" in PROTOCOL.md.
 */
#pragma once

#include "core/leader/rule.h"

struct removal_note;
struct result_set;
struct txn;

struct archive_queue {
	struct archive *state; /* non-NULL between archive_start() and archive_end() */
	int64_t lost_ms;       /* as in struct rec_gaps */
};

/* note and done_list, which is a listing of done, belong to retention and must live until archive_end(). */
void archive_start(struct dispatcher *d, struct queue *queue, struct removal_note *note, struct read *done_list);
void archive_end(struct dispatcher *d, struct queue *queue);
/* Returns whether the leader knows enough about the budget and the store to begin a pass of retention. */
bool archive_is_ready(struct dispatcher *d);
/* Begins a pass of retention: reads the mark and the data of done if they are needed, and then requests done_list. */
void archive_read(struct dispatcher *d, struct queue *queue);
/* Applies these reads. done is the stat from the reply to done_list. */
void archive_update(struct dispatcher *d, struct queue *queue, const struct znode_stat *done);
/* Returns whether the next pass of retention should come soon, because it may find that the store has made progress. */
bool archive_expects_progress(const struct dispatcher *d, const struct queue *queue);

/* Returns the zxid up to which the results of the queue have records, or 0. */
int64_t archive_mark(const struct queue *queue);
/* Returns whether all results of a measured set have records. */
bool archive_has_records(const struct result_set *set);
/* Returns whether a measured set has results that may leave before their time only if they are expendable. */
bool archive_protects(const struct result_set *set);
/* Returns whether the tree is over half full, and no store records the queue, so that such results are stuck. */
bool archive_is_stalled(const struct queue *queue);
/* Returns whether a store is keeping the queue's history. */
bool archive_is_recording(const struct queue *queue);
/* Returns whether a measured set has results that wait for that history even after their time. */
bool archive_holds(const struct dispatcher *d, const struct result_set *set);

/* Returns whether the removal of a set's results would leave a gap in the records. */
bool archive_lacks(const struct result_set *set);
/* Notes that gap. txn must be the transaction that permits the removal, and takes no further operations. */
void archive_add_gap(struct dispatcher *d, struct txn *txn, const struct result_set *set);

/*
 * Returns whether the leader should ask the store for a pass. sets is the hash table of the queue's measured sets.
 * is_urgent means that a removal waits for the store.
 */
bool archive_needs_pass(const struct dispatcher *d, const struct queue *queue, const struct result_set *sets,
    bool is_urgent);
/* Adds a write of done to txn, which publishes the note of the removals and asks for a pass. */
void archive_write_done(struct dispatcher *d, struct txn *txn, struct queue *queue, struct result_set *sets);
