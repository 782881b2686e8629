/* SPDX-License-Identifier: Apache-2.0 */
/*
 * undelivered.h: the notifications of a queue whose tasks have not ended. The leader reads each of them once, to find
 * those that a newer event supersedes.
 */
#pragma once

#include "core/leader/digest.h"
#include "core/leader/rule.h"

struct notification {
	struct task_id id;
	UT_hash_handle hh;
	const struct task *task; /* valid only in the step in which undelivered_refresh() has returned true */
	struct read *read;       /* NULL once it has been read */
	const char *target;      /* NULL = the task is not a valid notification */
	struct digest digest;
};

/* A zeroed struct knows no notification yet. */
struct undelivered {
	struct notification *all; /* hash by token */
	bool searched;            /* "all" has every notification in the tree */
	/* The caller sets these two when a transaction creates a notification in the segment seg. */
	bool created;
	uint32_t seg;
	uint32_t mark; /* only a listing of that segment whose read.sent exceeds this is sure to show it */
};

/* Call this on the reply to each transaction that may have created a notification, whatever its outcome. */
void undelivered_note_reply(struct dispatcher *d, struct undelivered *undelivered, const struct queue *queue);
/* Returns whether undelivered->all is complete. If not, it starts the reads after which to call it again. */
bool undelivered_refresh(struct dispatcher *d, struct undelivered *undelivered, const struct queue *queue);
void undelivered_free(struct dispatcher *d, struct undelivered *undelivered);
