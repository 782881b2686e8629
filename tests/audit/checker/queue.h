/* SPDX-License-Identifier: Apache-2.0 */
/*
 * queue.h: checks queues with their segments, task classes and payload batches.
 *
 * I4: exactly one segment of a queue is open, and a segment number is never reused. Only the leader deletes a segment,
 * and only a closed one.
 *
 * I3: a batch exists for as long as a task needs its payload.
 *
 * I6: only the leader sets retention marks and deletes znodes.
 *
 * I20: empty segments are eventually removed.
 */
#pragma once

#include "tests/audit/checker/step.h"

/* Execution modes: never two copies at once; copies may overlap when a worker is lost; never started twice. */
enum mode {
	MODE_EXCLUSIVE,
	MODE_OVERLAP,
	MODE_AT_MOST_ONCE
};

struct batch {
	char name[TOKEN_MAX + 1];
	bool exists;
	int refs;
	UT_hash_handle hh;
};

struct segment {
	struct {
		char queue[QUEUE_NAME_MAX + 1];
		uint32_t seg;
	} key;
	bool exists, known; /* exists: tasks/<seg> exists; known: its creation is in the log */
	bool gone;          /* the segment was deleted, so its number must not be reused */
	bool closed;
	int live;             /* number of tasks in the segment */
	int64_t last_seq;     /* highest sequence number of its tasks, plus 1 */
	int64_t empty_ms;     /* since when the segment has been closed and empty; 0 = it is not */
	int32_t done_version; /* znode version of done/<seg> */
	bool done_exists;
	struct task *tasks;
	struct batch *batches;
	UT_hash_handle hh;
};

struct queue {
	char name[QUEUE_NAME_MAX + 1];
	bool deleting, deleted;
	bool known; /* the queue's creation is in the log */
	bool told;  /* the queue's record is in the log, so deleting and deleted are valid */
	int open;   /* number of open segments */
	bool touched;
	UT_hash_handle hh;
};

struct class
{ /* tasks with identical requirements */
	struct {
		char queue[QUEUE_NAME_MAX + 1];
		uint64_t hash;
	} key;
	enum mode mode;
	bool marks; /* claims of this class must be marked when the task starts */
	UT_hash_handle hh;
};

/* Return the object, and create it on first use. The audit owns it. */
struct queue *queue_get(struct audit *audit, const char *name);
struct segment *queue_segment(struct audit *audit, const char *queue, uint32_t seg);
struct batch *queue_batch(struct segment *segment, const char *name);
/* Returns true if the leader may remove the queue's contents: it is deleted, or the log does not show its state. */
bool queue_may_be_deleted(struct audit *audit, const char *name);
/* Returns NULL if the class was created before the log began. */
struct class *queue_class(const struct audit *audit, const char *queue, uint64_t hash);
/* Checks that a task or batch is created in an open segment. by_hand is as for session_by_hand(). */
void queue_check_open(struct step *step, const struct change *change, const struct node *node, bool *by_hand);
void queue_changed(struct step *step, const struct change *change, const struct node *node);
/* queue_check() runs after each transaction, and queue_end() at the end of the log. */
void queue_check(struct step *step);
void queue_end(struct audit *audit);
void queue_forget_batches(struct segment *segment);
void queue_forget_all(struct audit *audit);
