/* SPDX-License-Identifier: Apache-2.0 */
/*
 * queue.h: queues with their segments, classes of tasks and batches of payloads.
 *
 * I4: exactly one segment of a queue is open, and none comes back; a segment goes when it is closed, by the leader. I3:
 * a batch with payloads stays as long as a task needs it. I6: marks and deletions are the leader's. I20: empty segments
 * are removed.
 */
#pragma once

#include "tools/audit/step.h"

/* Whether a task may run twice at once, when its worker is lost, or never a second time. */
enum mode {
	MODE_EXCLUSIVE,
	MODE_OVERLAP,
	MODE_AT_MOST_ONCE
};

struct batch {
	char name[TOKEN_MAX + 1];
	bool there;
	int refs;
	UT_hash_handle hh;
};

struct segment {
	struct {
		char queue[QUEUE_NAME_MAX + 1];
		uint32_t seg;
	} key;
	bool there, known; /* tasks/<seg>; whether its creation was seen */
	bool gone;         /* it was deleted: its number must not come back */
	bool closed;
	int live;             /* tasks in it */
	int64_t last_seq;     /* the highest number of its tasks + 1 */
	int64_t empty_ms;     /* since when it is closed and without tasks */
	int32_t done_version; /* of done/<seg> */
	bool done_there;
	struct task *tasks;
	struct batch *batches;
	UT_hash_handle hh;
};

struct queue {
	char name[QUEUE_NAME_MAX + 1];
	bool deleting, deleted;
	bool known; /* its creation was seen */
	bool told;  /* its record was seen: what it says of its deletion is known */
	int open;   /* segments */
	bool touched;
	UT_hash_handle hh;
};

struct class
{ /* of tasks that ask for the same */
	struct {
		char queue[QUEUE_NAME_MAX + 1];
		uint64_t hash;
	} key;
	enum mode mode;
	bool marks; /* its claims must show whether the task was started */
	UT_hash_handle hh;
};

/* These find it, or make it known. */
struct queue *queue_get(struct audit *audit, const char *name);
struct segment *queue_segment(struct audit *audit, const char *queue, uint32_t seg);
struct batch *queue_batch(struct segment *segment, const char *name);
/* Whether the leader may remove what is in it: it is deleted, or the log does not tell whether it is. */
bool queue_may_go(struct audit *audit, const char *name);
/* NULL = it was made before the log began. */
struct class *queue_class(const struct audit *audit, const char *queue, uint64_t hash);
void queue_changed(struct step *step, const struct change *change, const struct node *node);
/* After the changes of a transaction, and after the last one. */
void queue_check(struct step *step);
void queue_end(struct audit *audit);
void queue_forget_batches(struct segment *segment);
void queue_forget_all(struct audit *audit);
