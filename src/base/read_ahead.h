/* SPDX-License-Identifier: Apache-2.0 */
/*
 * read_ahead.h: overlaps the round trips of many reads, which a consumer still uses one after another.
 *
 * The consumer announces reads in the order in which it will need them. While it waits for one, the following ones run
 * too. This is only a shortcut: if a read was not announced, has not started or has failed, the consumer makes the
 * request itself, so errors are handled in one place. Reads start only in read_ahead_take(), so a slow consumer also
 * slows the downloads.
 *
 * All functions must be called by the thread that runs the calls.
 */
#pragma once

#include <stdbool.h>

#define READ_AHEAD_CALLS_MAX 8 /* ten clients stay within the 96 requests that a server admits for one queue */
#define READ_AHEAD_DEPTH 16    /* reads that are running or complete; a slow one does not stop the others */

/* The first member of the consumer's own description of a read. */
struct early_read {
	const char *key; /* need not be unique */
	enum {
		READ_ANNOUNCED,
		READ_RUNNING,
		READ_ENDED,   /* with any outcome */
		READ_OMITTED, /* it is not needed, for example because the data is cached */
	} state;              /* the consumer changes it */

	/* Private: */
	struct early_read *prev, *next;
};

/* Set the first members, and zero the others. */
struct read_ahead {
	/* Starts or omits a read, without blocking. If its state stays READ_ANNOUNCED, it is offered again later. */
	void (*start)(void *context, struct early_read *read);
	/* Cancels a read in any state, and frees it, without blocking. The window no longer refers to it. */
	void (*discard)(struct early_read *read);
	/* Blocks until a read may have ended. Returns false to stop waiting. */
	bool (*wait)(void *context);
	void *context;
	int calls_max; /* at once, including one that the consumer makes itself; may be changed */

	struct early_read *reads; /* read-only; in the order in which they will be needed */
};

/* Announces a read after all others, and takes ownership of it. Does not block. */
void read_ahead_add(struct read_ahead *window, struct early_read *read);
/* Like read_ahead_add(), for a read that will be needed before all others. */
void read_ahead_add_first(struct read_ahead *window, struct early_read *read);
/*
 * Waits for the first read with this key, and discards those before it. Returns it in the state READ_ENDED, and the
 * caller then owns it. Returns NULL if the caller has to make the request itself.
 */
struct early_read *read_ahead_take(struct read_ahead *window, const char *key);
/* Discards the first read with this key, if there is one, and those before it. Does not block. */
void read_ahead_skip(struct read_ahead *window, const char *key);
/* Discards all reads. Does not block. */
void read_ahead_clear(struct read_ahead *window);
/* Returns the number of reads in the state READ_RUNNING. */
int read_ahead_count_running(const struct read_ahead *window);
