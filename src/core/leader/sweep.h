/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sweep.h: deletes the children of a znode in batches, either all of them or those that a test selects, and then the
 * znode itself if it is empty. Labels are not tested, but deleted once their results are gone.
 */
#pragma once

#include "core/leader/leader.h"

struct sweep;

/* A result, and what the labels in the listing of done/<seg> show about it. */
struct listed_result {
	const struct node *node;
	bool unsuccessful; /* it has the label of a state */
	bool open_failure; /* see "Retention of failures" in PROTOCOL.md */
	bool skipped;      /* it has the label of that state */
};

/* Returns whether a result must stay in any case. */
typedef bool sweep_spares(void *owner, const struct listed_result *result);
/* Returns whether the child whose stat was read should be deleted. */
typedef bool sweep_test(struct dispatcher *d, void *owner, const struct zk_reply *reply);
/* Returns whether an open failure that would otherwise be spared is deleted. */
typedef bool sweep_evicts(void *owner, const struct listed_result *result, const struct znode_stat *stat);
/* Returns whether the sweep must wait briefly, because labels in this listing have yet to be read. */
typedef bool sweep_needs_labels(struct dispatcher *d, const struct zk_reply *listing);
/* Called when the sweep has finished; gone is whether the parent znode was deleted. Must free the sweep. */
typedef void sweep_end(struct dispatcher *d, void *owner, bool gone);

struct sweep_conf {
	struct node parent_znode;
	sweep_test *test;                 /* NULL: all children are removed without being read */
	sweep_spares *spares;             /* may be NULL */
	sweep_evicts *evicts;             /* with keeps_failures; may be NULL */
	sweep_needs_labels *needs_labels; /* may be NULL */
	sweep_end *end;
	void *owner;
	bool keep_parent;
	bool keeps_failures;     /* spare the open failures that are younger than RETAIN_FAILURE_AGE_MS */
	bool keeps_old_failures; /* with keeps_failures: spare the older ones too */
};

/* The open failures that a sweep has spared although it has selected them. */
struct swept_failures {
	int count;
	int64_t mean_bytes;    /* the server memory for one of them and its label */
	int64_t zxid, time_ms; /* the creation of the oldest */
	int64_t latest_ms,
	    latest_skipped_ms; /* the creation of the latest that is not skipped, and of the latest that is */
	int open_count;        /* the open failures in the last listing, whether they were selected or not */
};

/* Starts a sweep. The owner must free it in conf->end, and may do so earlier to abort it. */
struct sweep *sweep_new(struct dispatcher *d, const struct sweep_conf *conf);
/* Returns whether the sweep has given up. Call this in conf->end. */
bool sweep_has_failed(const struct sweep *sweep);
/* Returns whether the sweep has certainly deleted a child. */
bool sweep_has_deleted(const struct sweep *sweep);
/* Call this in conf->end. The count is 0 if the sweep has failed. */
struct swept_failures sweep_open_failures(const struct sweep *sweep);
/* Returns the *count results in a listing of done/<seg>, sorted by token. The array is allocated in arena. */
const struct listed_result *sweep_list_results(struct arena *arena, const struct zk_reply *listing, int *count);
void sweep_free(struct dispatcher *d, struct sweep *sweep);
