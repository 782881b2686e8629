/* SPDX-License-Identifier: Apache-2.0 */
/* sweep.h: removing a folder's children in batches, all of them or those that a test dooms, and then the folder. */
#pragma once

#include "core/leader/leader.h"

struct sweep;

/* Whether the child that was read is to be removed. */
typedef bool sweep_test(struct dispatcher *d, void *owner, const struct zk_reply *reply);
/* It is over: gone tells whether the folder is no longer there. Must free the sweep. */
typedef void sweep_end(struct dispatcher *d, void *owner, bool gone);

struct sweep_conf {
	struct node folder;
	sweep_test *test;             /* NULL: all children are removed without being read */
	enum record_kind record_kind; /* for the test; REC_NONE: the stat is enough */
	sweep_end *end;
	void *owner;
	uint32_t turn; /* a longer folder is looked at from here on */
	bool keep_folder;
};

/* Starts at once. The sweep is freed when it ends, or earlier by its owner. */
struct sweep *sweep_new(struct dispatcher *d, const struct sweep_conf *conf);
/* Whether a good part of what it looked at was to be removed, so that another one soon pays. */
bool sweep_is_worthwhile(const struct sweep *sweep);
void sweep_free(struct dispatcher *d, struct sweep *sweep);
