/* SPDX-License-Identifier: Apache-2.0 */
/*
 * submit_queue.h: a queue as a submitter sees it: which segment is open, and whether there is room.
 */
#pragma once

#include "core/submitter/state.h"

enum tail_state {
	TAIL_UNKNOWN,
	TAIL_READING,
	TAIL_MISSING,
	TAIL_KNOWN,
	TAIL_ROLLING
};

/* Why tasks cannot be submitted; a later one counts more. */
enum tail_trouble {
	TROUBLE_NONE,
	TROUBLE_UNREADABLE,
	TROUBLE_FORBIDDEN,
	TROUBLE_NO_TASKS,
	TROUBLE_DELETING,
	TROUBLE_NO_QUEUE,
	TROUBLE_NO_ROOT,
	TROUBLE_NO_ANSWER
};

struct submit_queue {
	struct submit_queue *next;
	char name[QUEUE_NAME_MAX + 1];
	struct item *first, **last; /* tasks that are in no group yet */
	struct group *groups;       /* in order */

	enum tail_state state; /* READING, MISSING, ROLLING: requests of the series are under way */
	uint64_t series;
	int left;                  /* replies of the series still to come */
	enum tail_trouble trouble; /* the worst that they told */
	bool sync;                 /* the next reading must not be older than what was seen */

	uint32_t tail;        /* number of the open segment */
	int32_t tail_version; /* of the record that tells it */
	int64_t read_ms;      /* when that was read */
	bool supposed;        /* it was not read, but follows from the end of the one before */
	bool roll;            /* the tail is full */
	bool may_not_roll;
	int fruitless; /* see submit_queue_count_failure() */

	int64_t waiting_max;
	bool full;            /* the leader says so */
	int64_t sent_bytes;   /* payload of ours since that was read */
	int64_t led_until_ms; /* somebody leads, and weighs what is there; known until then */
	bool alone;           /* nobody does */
	bool counted;         /* count and count_tail are valid */
	int64_t count;        /* live tasks, an upper bound, when the tail was count_tail */
	uint32_t count_tail;
	int64_t accepted; /* tasks of ours since */
	int64_t full_until_ms;

	/* Why no task can be sent; REFUSED_NONE = they can. submit.c refuses those that wait, and clears it. */
	enum refused_code refused;
	const char *refused_text;
};

/* Returns the queue with that name, which is created if necessary. */
struct submit_queue *submit_queue_get(struct submitter *s, const char *name);
void submit_queue_append(struct submit_queue *queue, struct item *item);
void submit_queue_refuse(struct submit_queue *queue, enum refused_code code, const char *text);
void submit_queue_reply(struct submitter *s, const struct core_event *event, struct plan *plan);
/* Reads the tail if it is not known, or opens the next segment if it is full. True when tasks may be sent to it. */
bool submit_queue_ready(struct submitter *s, struct submit_queue *queue, bool wanted, struct plan *plan);
/* Whether there is room for more tasks. If not, looks again or refuses. */
bool submit_queue_has_room(struct submitter *s, struct submit_queue *queue, const struct core_event *event,
    struct plan *plan);
/* So many tasks of ours were accepted; last_seq: the highest sequence number among them. */
void submit_queue_accepted(struct submit_queue *queue, uint32_t seg, int tasks, size_t bytes, uint32_t last_seq);
/*
 * Counts a refusal that is no fault of the tasks. True when there were so many without an accepted task between, that
 * the tree is not as it should be.
 */
bool submit_queue_count_failure(struct submit_queue *queue);
/* Somebody has closed that segment. */
void submit_queue_closed(struct submit_queue *queue, uint32_t seg, const struct core_event *event);
/* What is known of the tail is out of date. */
void submit_queue_outdated(struct submit_queue *queue);

/*
 * The transaction "roll" of zkq-znodes(7): closes segment seg and opens the next. version: of the record of the tail.
 */
void submit_queue_add_roll(struct plan *plan, struct zk_request *multi, const char *queue, uint32_t seg,
    int32_t version);
