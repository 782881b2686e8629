/* SPDX-License-Identifier: Apache-2.0 */
/*
 * segment.h: one folder of about 500 tasks: tasks/<seg>, with the payloads that many of them share (batches).
 *
 * Sequence numbers only grow, so new tasks are those above the highest seen. A listing whose data version is 1 or more
 * is final.
 */
#pragma once

#include "core/tree/tree.h"

struct conditions;
struct member_exit;
struct task;

#define SAMPLES_MAX 4 /* results looked at to estimate the bytes of a segment: only the sum of many segments matters */

/* A payload that several tasks share. */
struct batch_use {
	char batch[TOKEN_MAX + 1];
	uint32_t refs;      /* tasks that name it */
	int32_t bytes;      /* of the payload; 0 = not known yet */
	bool there, ending; /* ending: a delete is out */
	bool stuck;         /* was refused; tried again when the segment is to be deleted */
};

/* What leader/segment_close.c knows of the end of a segment. */
struct closing {
	bool under_way;
	bool done_missing, dead_missing, retry_missing, keep_dead;
	int32_t done_version; /* of done/<seg>, when its results were listed */
	bool stuck_said;
	struct read *results;
	struct read *samples[SAMPLES_MAX];
	int sample_count, samples_left, samples_ok;
	int64_t sample_bytes, result_count;
	int64_t at_ms;
	int64_t batches_at_ms; /* free batches go then at last; 0 = there are none */
};

struct segment {
	uint32_t seg;
	UT_hash_handle hh;
	struct queue *queue;
	struct segment *changed_prev, *changed_next; /* tree.changed */
	bool changed;
	struct read *list;    /* of tasks/<seg> */
	struct read *retries; /* of retry/<seg>, once, when taken over */
	bool listed, retries_listed, final;
	bool relisted; /* requests about its tasks are to be looked at: request_run() */
	bool gone;
	bool in_tree;         /* in the listing of tasks at hand */
	bool counted;         /* in queue->unread */
	uint32_t unused_mark; /* a listing sent later than that tells which classes are not used */
	int64_t retry_bytes;  /* of the retry records of its tasks */
	int64_t looked_bytes; /* of so many of its tasks with a payload of their own: size.h */
	uint32_t looked;
	uint32_t doubts;     /* tasks that are in doubt */
	struct task **tasks; /* by sequence */
	uint32_t task_count, task_room;
	struct task *block;              /* memory for those of its first listing, */
	uint32_t block_used, block_room; /* ... which may be millions: segment_reserve() */
	struct batch_use *batches;
	uint32_t batch_count, batch_room, batches_free;
	struct conditions *conditions; /* hash by token */
	uint32_t condition_count;      /* znodes */
	int refs;                      /* transactions that are out and point here */
	/* Members of jobs: job.h */
	struct read *marks;        /* of retry/<seg>; NULL until a member ends */
	struct member_exit *exits; /* the unsettled ones */
	int exit_count, exit_room;
	int pins;            /* jobs that need its marks */
	uint32_t mark_count; /* in the last listing */
	struct closing closing;
};

/* NULL = not known. */
struct segment *segment_find(const struct queue *queue, uint32_t seg);
/* Creates the segment if necessary. */
struct segment *segment_of(struct tree *tree, struct queue *queue, uint32_t seg);
/* Without tasks. No transaction may point to it. */
void segment_free(struct tree *tree, struct segment *segment);
struct node segment_dir(const struct segment *segment, enum node_kind kind); /* done/<seg> ... */
struct task *segment_by_name(const struct segment *segment, const struct task_name *name);
struct task *segment_by_token(const struct segment *segment, const char *token);
/* Memory for so many tasks at once. Once only; it is freed with the segment. */
void segment_reserve(struct segment *segment, uint32_t count);
/* For task_new(), task_free() and task_gone(). */
struct task *segment_alloc(struct segment *segment);
void segment_release(struct segment *segment, struct task *task);
void segment_put(struct tree *tree, struct segment *segment, struct task *task);
void segment_drop(struct tree *tree, struct segment *segment, struct task *task);
/* Creates the entry if necessary. */
struct batch_use *segment_batch(struct segment *segment, const char *batch);
void segment_batch_size(struct segment *segment, const char *batch, int32_t bytes);
void segment_forget_samples(struct tree *tree, struct segment *segment); /* of closing */
/*
 * ZooKeeper gives each sequence once; but a stranger can make a name with any. So the token counts, too: a forged name
 * must not hide a task.
 */
int segment_order(uint32_t seq, const char *token, uint32_t other_seq, const char *other_token);
/* The retry record of the task has so many bytes; 0 = there is none. */
void segment_retry_size(struct task *task, int32_t bytes);
/*
 * Something of it has changed: tasks came or went, or what kept it open. Whoever acts on the tree looks at it after the
 * step.
 */
void segment_changed(struct tree *tree, struct segment *segment);
/*
 * The next one that has changed, which counts as looked at then; NULL = none. Those that are gone and empty are freed
 * by the way.
 */
struct segment *segment_next_changed(struct tree *tree);
