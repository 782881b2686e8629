/* SPDX-License-Identifier: Apache-2.0 */
/*
 * read.h: a watched read: one znode or folder that is read again and again, whenever somebody wants it.
 *
 * At most one request of each is out; a want in between is remembered, and a pause follows each answer. Answers that
 * tell nothing (the connection broke) are asked for again without being told.
 */
#pragma once

#include "core/tree/tree.h"

#define READS_IN_FLIGHT_MAX 128 /* of a dispatcher: leaves the larger part of the window to transactions */
#define LATE_READS_MAX 16       /* of those that can wait: thousands, when a new leader begins to assign tasks */

/* An answer is there: any rc but those that say nothing. May free the read. */
typedef void read_got(struct tree *tree, struct read *read, const struct zk_reply *reply);

struct read {
	uint64_t id;
	UT_hash_handle hh;
	struct read *prev, *next; /* tree.agenda: those that want to be sent */
	bool queued, busy, dirty; /* dirty: it is wanted (once more) */
	bool denied;              /* the last answer was "not allowed" */
	bool late;                /* it can wait until nothing else is wanted */
	uint32_t sent;            /* how many were sent: tells an answer from one asked for before */
	uint32_t answered;        /* the last of these that was answered */
	int64_t mzxid, looked_ms; /* GET: of the last answer, and when that was asked for; 0 = none yet */
	int64_t czxid;            /* of the node whose content is known: read_same() */
	int64_t not_before_ms;
	enum zk_request_kind kind;
	struct node node;
	char *text; /* owns node.text */
	enum record_kind record_kind;
	bool watch;
	const char *must; /* "list the queues": who may not do this can do nothing: read_denied(); or NULL */
	read_got *got;
	void *owner;
};

/* Creates a read without sending it. node.text is copied. */
struct read *read_new(struct tree *tree, enum zk_request_kind kind, struct node node, enum record_kind record_kind,
    bool watch, read_got *got, void *owner);
/* Like read_new(), followed by read_want(). */
struct read *read_start(struct tree *tree, enum zk_request_kind kind, struct node node, enum record_kind record_kind,
    bool watch, read_got *got, void *owner);
void read_free(struct tree *tree, struct read *read);
void read_free_all(struct tree *tree);
/* One more read after this step; answers to earlier ones do not count as its answer. */
void read_want(struct tree *tree, struct read *read);
/* The same, but not before at_ms. */
void read_want_at(struct tree *tree, struct read *read, int64_t at_ms);
/* Whether it can wait until nothing else is wanted; also when it is wanted already. */
void read_set_late(struct tree *tree, struct read *read, bool late);
/* Whether nothing is out or due now. What was refused is tried again later. */
bool read_idle(const struct tree *tree);
/* Whether all reads that were sent have an answer that says something. */
bool read_all_answered(const struct tree *tree);
/* Sends what is wanted and due, as far as the window allows. */
void read_run(struct tree *tree);
/* To be called with each reply whose tag is TAG_OF_READ(). */
void read_reply(struct tree *tree, const struct zk_reply *reply);
/*
 * Whether the answer is of the znode that is known, and not of one that was made in its place. Then names and numbers
 * are the same, but nothing counts any more that is known of the queue: read_abandon().
 */
bool read_same(struct tree *tree, struct read *read, const struct zk_reply *reply);

/* Discards the known state, which must be read again in a new session. why must live as long as the plan. */
void read_abandon(struct tree *tree, const char *why);
/* ... because a part of the queue was deleted by hand and made again. */
void read_remade(struct tree *tree, const char *queue);
/* ... because of missing rights. what: "list the queues". */
void read_denied(struct tree *tree, const char *what);
