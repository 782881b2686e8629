/* SPDX-License-Identifier: Apache-2.0 */
/*
 * read.h: a repeatable read of one znode or its children, which is sent again whenever read_want() is called.
 *
 * At most one request per read is in flight. A read that is wanted meanwhile is sent after the reply, and listings are
 * also separated by a pause. After an inconclusive reply, such as a connection loss, the request is retried without
 * calling the callback.
 */
#pragma once

#include "core/tree/tree.h"

#define READS_IN_FLIGHT_MAX 128 /* per dispatcher; leaves most of OPERATIONS_IN_FLIGHT_MAX to transactions */
#define LATE_READS_MAX 16       /* limit for low-priority reads, of which a new leader may have thousands */

/* Callback for a conclusive reply, which may be an error. The callback may free the read. */
typedef void read_callback(struct tree *tree, struct read *read, const struct zk_reply *reply);

struct read {
	uint64_t id;
	UT_hash_handle hh;
	struct read *prev, *next; /* links of tree.send_queue, the reads that wait to be sent */
	bool queued, busy, dirty; /* queued: in the send queue; busy: in flight; dirty: must be sent (again) */
	bool denied;              /* the last reply was "permission denied" */
	bool late;                /* low priority: sent after all other waiting reads */
	uint32_t sent;     /* number of requests sent; save it at an event, and answered > saved means a newer reply */
	uint32_t answered; /* value of sent at the last conclusive reply */
	int64_t mzxid, requested_ms; /* GET: mzxid of the last reply, and when it was requested; 0 = none yet */
	int64_t czxid;               /* czxid of the znode that was read before; see read_same() */
	int64_t not_before_ms;
	enum zk_request_kind kind;
	struct node node;
	char *text; /* owns node.text */
	enum record_kind record_kind;
	const char *signing_key; /* GET: as in struct zk_request; must live as long as the read */
	bool watch;
	/* if not NULL, the read is essential: a permission error calls read_denied() with this text */
	const char *essential;
	read_callback *callback;
	void *owner;
};

/*
 * Creates a read without sending it. kind is REQ_GET, REQ_LIST or REQ_EXISTS, and record_kind selects the decoder for a
 * GET. callback is called for each conclusive reply, and owner is stored for its use. node.text is copied. Release the
 * read with read_free().
 */
struct read *read_new(struct tree *tree, enum zk_request_kind kind, struct node node, enum record_kind record_kind,
    bool watch, read_callback *callback, void *owner);
/* Like read_new(), followed by read_want(). */
struct read *read_start(struct tree *tree, enum zk_request_kind kind, struct node node, enum record_kind record_kind,
    bool watch, read_callback *callback, void *owner);
void read_free(struct tree *tree, struct read *read);
void read_free_all(struct tree *tree);
/* Requests one more read at the end of this step, even if an earlier request is in flight. read may be NULL. */
void read_want(struct tree *tree, struct read *read);
/* Like read_want(), but the request is not sent before at_ms. */
void read_want_at(struct tree *tree, struct read *read, int64_t at_ms);
/* Does not send the read before at_ms, but does not request it either. read may be NULL. */
void read_postpone(struct read *read, int64_t at_ms);
/* Sets whether the read has low priority. This also reorders a read that is already waiting. */
void read_set_late(struct tree *tree, struct read *read, bool late);
/* Returns whether no read is in flight or due now. Failed reads that are scheduled for a later retry do not count. */
bool read_idle(const struct tree *tree);
/* Returns whether every read that was sent has had a conclusive reply. */
bool read_all_answered(const struct tree *tree);
/* Sends the wanted reads that are due, up to the limit on requests in flight. */
void read_run(struct tree *tree);
/* Dispatches a reply to its read. Call it for each reply whose tag is TAG_OF_READ(). */
void read_reply(struct tree *tree, const struct zk_reply *reply);
/*
 * Returns whether the reply is from the same znode as earlier replies. If the znode was deleted and recreated, old
 * names and numbers may have been reused, so the function also calls read_queue_recreated().
 */
bool read_same(struct tree *tree, struct read *read, const struct zk_reply *reply);

/*
 * Declares the in-memory state invalid by setting tree.abandon_reason, so that it is read again in a new session. why
 * must live as long as the plan.
 */
void read_abandon(struct tree *tree, const char *why);
/* Calls read_abandon() because a part of the queue was deleted by hand and created again. */
void read_queue_recreated(struct tree *tree, const char *queue);
/* Calls read_abandon() because a permission is missing. what names the denied action, such as "list the queues". */
void read_denied(struct tree *tree, const char *what);
