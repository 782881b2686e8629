/* SPDX-License-Identifier: Apache-2.0 */
/*
 * archive.h: the leader's part in keeping the history of a queue. It follows the store's mark, decides which results
 * must wait for the store, and notes the gaps in the history. retention.c is its only caller, apart from the fields
 * that are published. See "The history of results" in PROTOCOL.md.
 */
#pragma once

#include "core/leader/rule.h"

#define NO_HORIZON INT64_MAX

struct result_set;
struct txn;

struct archive_queue {
	struct archive *state; /* non-NULL between archive_start() and archive_end() */
	bool awaits_store;     /* memory is full, and the leader is waiting for the store before it removes results */
	int64_t lost_ms;       /* as in struct rec_gaps */
};

/* done_list is retention's listing of done, which must live until archive_end(). */
void archive_start(struct dispatcher *d, struct queue *queue, struct read *done_list);
void archive_end(struct dispatcher *d, struct queue *queue);
/* Begins a pass of retention: reads what the history needs, if anything, and then requests done_list. */
void archive_read(struct dispatcher *d, struct queue *queue);
/* Applies these reads. done is the stat from the reply to done_list. */
void archive_update(struct dispatcher *d, struct queue *queue, const struct znode_stat *done);

/* Returns whether a store is recording the queue's results, so that removals wait for it. */
bool archive_is_recording(const struct queue *queue);
/* Returns whether a measured set has results that must wait for the store. */
bool archive_holds(const struct dispatcher *d, const struct result_set *set);
/*
 * Reports whether the memory budget needs the room of results for which archive_holds() is true. Returns whether they
 * may be removed, because the store has made no progress for too long.
 */
bool archive_report_shortage(struct dispatcher *d, struct queue *queue, bool is_short);

/* Returns whether the removal of a set's results would leave a gap in a history. */
bool archive_lacks(const struct result_set *set);
/* Notes that gap. txn must be the transaction that permits the removal, and takes no further operations. */
void archive_add_gap(struct dispatcher *d, struct txn *txn, const struct result_set *set);

/*
 * Returns the time that each write of done must note; see core/model/horizon.h. Returns NO_HORIZON if there is none to
 * note, because the queue has never had a history, or done cannot be read.
 */
int64_t archive_horizon(const struct queue *queue);
/* Makes the horizon at least time_ms. Call it before the write of done that permits a removal. */
void archive_raise_horizon(struct queue *queue, int64_t time_ms);

/*
 * Returns whether the leader should ask the store for a pass. sets is the hash table of the queue's measured sets.
 * is_urgent means that a removal waits for the store.
 */
bool archive_needs_pass(const struct dispatcher *d, const struct queue *queue, const struct result_set *sets,
    bool is_urgent);
/* Reports that txn writes done, which asks for a pass. Adds the first note of the gaps to it, if that is missing. */
void archive_add_request(struct dispatcher *d, struct txn *txn, struct queue *queue, struct result_set *sets);
