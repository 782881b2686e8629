/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sweep.h: deletes the children of a znode in batches, either all of them or those that a test selects, and then the
 * znode itself if it is empty. Labels are not tested, but deleted once their results are gone.
 */
#pragma once

#include "core/leader/leader.h"

struct sweep;

/* Returns whether the child that was read should be deleted. */
typedef bool sweep_test(struct dispatcher *d, void *owner, const struct zk_reply *reply);
/* Called when the sweep has finished; gone is whether the parent znode was deleted. Must free the sweep. */
typedef void sweep_end(struct dispatcher *d, void *owner, bool gone);

struct sweep_conf {
	struct node parent_znode;
	sweep_test *test;             /* NULL: all children are removed without being read */
	enum record_kind record_kind; /* how to decode each child's data for the test; REC_NONE = read only its stat */
	sweep_end *end;
	void *owner;
	uint32_t turn; /* if there are too many children to test in one sweep, the index at which to start */
	bool keep_parent;
	bool keeps_failures; /* spare the open failures that are younger than RETAIN_FAILURE_AGE_MS */
};

/* The open failures that a sweep has spared although it has selected them. */
struct swept_failures {
	int count;
	int64_t mean_bytes;    /* the server memory for one of them and its label */
	int64_t zxid, time_ms; /* the creation of the oldest */
	int children;          /* the number of all children that the parent znode has left */
};

/* Starts a sweep. The owner must free it in conf->end, and may do so earlier to abort it. */
struct sweep *sweep_new(struct dispatcher *d, const struct sweep_conf *conf);
/* Returns whether so many of the tested children were deleted that another sweep is likely to find more. */
bool sweep_is_worthwhile(const struct sweep *sweep);
/* Call this in conf->end. The count is 0 if the sweep has failed. */
struct swept_failures sweep_open_failures(const struct sweep *sweep);
/* Returns the number of open failures in a listing of done/<seg>; see "Retention of failures" in PROTOCOL.md. */
int sweep_count_open_failures(struct dispatcher *d, const struct zk_reply *listing);
void sweep_free(struct dispatcher *d, struct sweep *sweep);
