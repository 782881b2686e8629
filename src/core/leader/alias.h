/* SPDX-License-Identifier: Apache-2.0 */
/*
 * alias.h: counts and removes aliases, the znodes that give a task a second name: idempotency keys, and the entries of
 * moved/. See "Aliases" in PROTOCOL.md.
 */
#pragma once

#include "core/leader/rule.h"

/* The server memory of a queue's aliases. */
struct alias_usage {
	int64_t bytes[ACCOUNTS]; /* those within their minimum lifetime, and those of unfinished tasks */
	int64_t ended_bytes;     /* the others, which go with their results */
	int64_t parent_bytes;
};

struct alias_queue {
	struct aliases *state; /* non-NULL between alias_start() and alias_end() */
	struct alias_usage usage;
	bool counted; /* this leader has read all aliases once; until then, usage is too low */
};

void alias_start(struct dispatcher *d, struct queue *queue);
void alias_end(struct dispatcher *d, struct queue *queue);
void alias_run(struct dispatcher *d, struct queue *queue);
/* Reports that the leader has created this many entries in moved/. */
void alias_add_moved(struct queue *queue, int count);
