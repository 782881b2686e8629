/* SPDX-License-Identifier: Apache-2.0 */
/*
 * read_ahead.h: overlaps the round trips of many small downloads, which a consumer still uses one after another.
 *
 * The consumer announces reads in the order in which it will need them. While it waits for one, the following ones run
 * too, as calls of libzkq whose items are kept in memory. This is only a shortcut: if a read was not announced, has
 * failed or is too large, the consumer gets nothing and makes the call itself. So errors are handled in one place, and
 * large data is streamed. Reads start only in read_ahead_take(), so a slow consumer also slows the downloads.
 *
 * All functions must be called by the thread that runs the calls.
 */
#pragma once

#include "base/members.h"

#define READ_AHEAD_CALLS_MAX 8        /* ten clients stay within the 96 requests that a server admits for one queue */
#define READ_AHEAD_DEPTH 16           /* reads that are running or complete; a slow one does not stop the others */
#define READ_AHEAD_DATA_MAX (1 << 20) /* do not announce more bytes in one read; their transfer hides a round trip */

struct early_read;
struct zkq_call;

/* Set the first members, and zero the others. It must not move while it has reads. */
struct read_ahead {
	/*
	 * Starts the call of a read, which must report to read_ahead_add_item() and read_ahead_finish(). key and
	 * subject are borrowed. Returns NULL if no call is running, for example because the read is no longer needed.
	 */
	struct zkq_call *(*start)(void *context, const char *key, json_t *subject, struct early_read *read);
	void (*cancel)(struct zkq_call *call);
	/* Blocks until a call may have finished. Returns false to stop waiting. */
	bool (*wait)(void *context);
	void *context;
	int calls_max; /* at once, including one that the consumer makes itself; at least 1, and may be changed */

	/* Private: */
	struct early_read *reads; /* in the order of their announcement */
	int running;
};

/* Announces a read. Copies key, which need not be unique, and takes ownership of subject. Does not block. */
void read_ahead_add(struct read_ahead *window, const char *key, json_t *subject);
/*
 * Waits for the first read with this key, and discards those that were announced before it. Returns its reply with the
 * member "items", which the caller owns, or NULL if the caller has to make the call itself.
 */
json_t *read_ahead_take(struct read_ahead *window, const char *key);
/* Discards all reads. Does not block: their calls are cancelled, and no longer refer to the window. */
void read_ahead_clear(struct read_ahead *window);

/* Keeps a reference to an item of a call. read is a struct early_read. */
void read_ahead_add_item(void *read, json_t *item);
/*
 * Ends a read. reply is borrowed, and is NULL if the call has not delivered everything. Returns false if the read had
 * been discarded, in which case the window may no longer exist.
 */
bool read_ahead_finish(struct early_read *read, json_t *reply);
