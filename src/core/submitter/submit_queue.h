/* SPDX-License-Identifier: Apache-2.0 */
/*
 * submit_queue.h: the submitter's cached view of a queue: which segment is open (the "tail"), and whether the queue has
 * room for more tasks.
 */
#pragma once

#include "core/model/budget.h"
#include "core/submitter/state.h"

enum tail_state {
	TAIL_UNKNOWN,
	TAIL_READING,
	TAIL_MISSING,
	TAIL_KNOWN,
	TAIL_ROLLING
};

/* Reasons why reading the tail failed. If several apply, the one listed last takes precedence. */
enum tail_error {
	TAIL_ERROR_NONE,
	TAIL_ERROR_NO_SIGNING_KEY,
	TAIL_ERROR_UNREADABLE,
	TAIL_ERROR_FORBIDDEN,
	TAIL_ERROR_NO_TASKS,
	TAIL_ERROR_DELETING,
	TAIL_ERROR_NO_QUEUE,
	TAIL_ERROR_NO_ROOT,
	TAIL_ERROR_NO_ANSWER
};

struct submit_queue {
	struct submit_queue *next;
	char name[QUEUE_NAME_MAX + 1];
	struct item *first, **last; /* tasks that are not yet part of a submit transaction (group) */
	struct group *groups;       /* in submission order */

	enum tail_state state; /* in READING, MISSING and ROLLING, requests with the id "series" are in flight */
	uint64_t series;
	int left;              /* number of those requests that have no reply yet */
	bool was_missing;      /* a read has not found the queue's znode */
	enum tail_error error; /* most significant error in the replies so far */
	bool sync;             /* sync before the next read, because the server may be lagging */

	uint32_t tail;        /* number of the open segment */
	int32_t tail_version; /* znode version of the tail record */
	int64_t read_ms;      /* when the tail record was read */
	bool tail_inferred;   /* tail was not read, but inferred from the closing of the previous segment */
	bool roll;            /* the open segment is full and should be closed */
	bool may_not_roll;
	int consecutive_failures; /* consecutive failures; see submit_queue_count_failure() */

	char signing_key[SIGNING_KEY_LEN + 1]; /* "" = not read yet */
	int64_t waiting_max;
	bool full;                       /* the leader has marked the queue as full in the tail record */
	int64_t sent_bytes;              /* payload submitted by this client since the tail record was read */
	int64_t leader_checked_until_ms; /* time until which the last check for a leader remains valid */
	bool alone;    /* the last check found no dispatcher, so no leader enforces the memory budget */
	bool counted;  /* count and count_tail are valid */
	int64_t count; /* upper bound on the queue's unfinished tasks when segment count_tail was the open one */
	uint32_t count_tail;
	int64_t accepted; /* tasks of this client accepted since count was taken */
	int64_t full_until_ms;
	struct budget budget;  /* as the leader has published it; read only for jobs, idempotency keys and refusals */
	int64_t budget_credit; /* bytes that this client may still submit before it reads the budget again */

	/*
	 * Why tasks cannot be sent, or REFUSED_NONE if they can. submit.c refuses the waiting tasks with this code and
	 * then resets it.
	 */
	enum refused_code refused;
	const char *refused_text;
};

/* Returns the cached state of the named queue, and allocates it on first use. s owns the result. */
struct submit_queue *submit_queue_get(struct submitter *s, const char *name);
void submit_queue_append(struct submit_queue *queue, struct item *item);
/* Marks the waiting tasks for refusal by submit.c. text may be NULL, and must live as long as the plan. */
void submit_queue_refuse(struct submit_queue *queue, enum refused_code code, const char *text);
/* Makes the next submit to the named queue, or to any if name is NULL, read the signing key again. */
void submit_queue_forget_key(struct submitter *s, const char *name);
void submit_queue_reply(struct submitter *s, const struct core_event *event, struct plan *plan);
/*
 * Returns true if tasks can be sent to the open segment now. Otherwise starts what is needed: reading the tail if it is
 * unknown and wanted is true, or opening the next segment if the current one is full.
 */
bool submit_queue_ready(struct submitter *s, struct submit_queue *queue, bool wanted, struct plan *plan);
/*
 * Returns true if the queue has room for more tasks. Otherwise either starts refreshing the cached state, or marks the
 * waiting tasks for refusal with REFUSED_FULL.
 */
bool submit_queue_has_room(struct submitter *s, struct submit_queue *queue, const struct core_event *event,
    struct plan *plan);
/* Records that tasks with bytes of payload were stored in segment seg. last_seq is their highest sequence number. */
void submit_queue_accepted(struct submit_queue *queue, uint32_t seg, int tasks, size_t bytes, uint32_t last_seq);
/*
 * Counts a failed attempt to submit that the tasks themselves did not cause. Returns true once there have been so many
 * in a row, with no task accepted, that the queue's znodes must be damaged.
 */
bool submit_queue_count_failure(struct submit_queue *queue);
/* Handles the discovery that another client or the leader has closed segment seg. */
void submit_queue_closed(struct submit_queue *queue, uint32_t seg, const struct core_event *event);
/*
 * Invalidates the cached number of the open segment, so that it is read again after a sync. Also counts a failed
 * attempt, as submit_queue_count_failure() does.
 */
void submit_queue_invalidate(struct submit_queue *queue);

/*
 * Adds the "roll" transaction of PROTOCOL.md, which closes segment seg and opens the next one. version is the
 * expected version of the tail record, or ANY_VERSION.
 */
void submit_queue_add_roll(struct plan *plan, struct zk_request *multi, const char *queue, uint32_t seg,
    int32_t version);
