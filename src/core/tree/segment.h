/* SPDX-License-Identifier: Apache-2.0 */
/*
 * segment.h: a segment, the znode tasks/<seg> with about 500 tasks and the batch znodes that hold their shared
 * payloads.
 *
 * Sequence numbers only increase, so new tasks are those above the highest number seen. A segment whose data version is
 * 1 or more is closed: no tasks can be added, so a listing made after that is "final".
 */
#pragma once

#include "core/tree/tree.h"

struct conditions;
struct member_exit;
struct task;

#define SAMPLES_MAX 4 /* results sampled to estimate a segment's size; only the sum over many segments matters */

/* A batch znode, which holds the payloads of several tasks. */
struct batch_use {
	char batch[TOKEN_MAX + 1];
	uint32_t refs;       /* number of tasks in the batch */
	int32_t bytes;       /* size of the znode's data; 0 = not known yet */
	bool listed, ending; /* listed: the znode was listed; ending: its deletion is in flight */
	bool stuck;          /* the deletion failed, and is retried when the segment is deleted */
};

/* State of leader/segment_close.c for the deletion of a segment. */
struct closing {
	bool in_progress;
	/* The segment's znode below done/ or retry/ is missing. */
	bool done_missing, retry_missing;
	int32_t done_version; /* version of done/<seg> when its results were listed */
	bool stuck_logged;
	struct read *results;
	struct read *samples[SAMPLES_MAX + 1]; /* of results, and of done/<seg> */
	struct rec_stamp stamp;                /* the data of done/<seg>, if retention has written it */
	int sample_count, samples_left, samples_ok;
	int64_t sample_bytes, result_count, label_count;
	/* After a failure, the earliest time for the next deletion. */
	int64_t at_ms;
	int64_t batches_at_ms; /* deadline for deleting unused batches; 0 = there are none */
};

struct segment {
	uint32_t seg;
	UT_hash_handle hh;
	struct queue *queue;
	struct segment *changed_prev, *changed_next; /* tree.changed */
	bool changed;
	struct read *list;    /* listing of tasks/<seg> */
	struct read *retries; /* one listing of retry/<seg>, for a segment that existed at takeover */
	bool listed, retries_listed, final;
	bool relisted; /* a new listing has arrived; request_run() must check again */
	bool gone;
	int64_t closed_ms;   /* if final: when the segment was closed, on the servers' clock */
	uint32_t tasks_gone; /* number of tasks that have left it */
	bool in_tree;        /* present in the listing of tasks/ that is being processed */
	bool counted;        /* counted in queue->unread */
	/* list->sent when leader/class_cleanup.c asked for a fresh listing, to prove classes unused */
	uint32_t unused_mark;
	int64_t retry_bytes;   /* server memory used by the retry records of the tasks */
	int64_t sampled_bytes; /* total size of the sampled task znodes (size.h), whose number is "sample_count" */
	uint32_t sample_count;
	uint32_t doubts;     /* number of tasks in TASK_DOUBT */
	struct task **tasks; /* sorted by segment_order() */
	uint32_t task_count, task_room;
	struct task *block;              /* one allocation for the tasks of the first listing */
	uint32_t block_used, block_room; /* avoids millions of allocations at takeover; see segment_reserve() */
	struct batch_use *batches;
	uint32_t batch_count, batch_room, batches_free;
	struct conditions *conditions; /* hash by token */
	uint32_t condition_count;      /* number of condition znodes */
	int refs;                      /* pending transactions that refer to this segment */
	/* For members of jobs (job.h): */
	struct read *marks;        /* listing of retry/<seg>; NULL until a member ends */
	struct member_exit *exits; /* members that have ended, and whose outcome the next listing of the marks shows */
	int exit_count, exit_room;
	int pins;            /* number of jobs that need the segment's end marks */
	uint32_t mark_count; /* number of end marks in the last listing */
	struct closing closing;
};

/* Returns the segment with this number, or NULL. */
struct segment *segment_find(const struct queue *queue, uint32_t seg);
/* Returns the segment with this number, creating it if necessary. */
struct segment *segment_of(struct tree *tree, struct queue *queue, uint32_t seg);
/* Frees a segment that has no tasks. No transaction may refer to it. */
void segment_free(struct tree *tree, struct segment *segment);
/* returns the znode of this kind for the segment, such as done/<seg> */
struct node segment_dir(const struct segment *segment, enum node_kind kind);
struct task *segment_by_name(const struct segment *segment, const struct task_name *name);
struct task *segment_by_token(const struct segment *segment, const char *token);
/* Returns the unfinished task of the queue that has this id, or NULL. */
struct task *segment_find_task(const struct queue *queue, const struct task_id *id);
/* Preallocates memory for count tasks, which is freed with the segment. May be called only once per segment. */
void segment_reserve(struct segment *segment, uint32_t count);
/* Allocate, free, insert and remove a task. Only for task_new(), task_free() and task_gone(). */
struct task *segment_alloc(struct segment *segment);
void segment_release(struct segment *segment, struct task *task);
void segment_put(struct tree *tree, struct segment *segment, struct task *task);
void segment_drop(struct tree *tree, struct segment *segment, struct task *task);
/* Returns the entry for a batch, creating it if necessary. */
struct batch_use *segment_batch(struct segment *segment, const char *batch);
void segment_batch_size(struct segment *segment, const char *batch, int32_t bytes);
void segment_forget_samples(struct tree *tree, struct segment *segment); /* frees closing.samples */
/*
 * Compares two tasks like strcmp(), by sequence number and then by token. ZooKeeper never repeats a sequence number,
 * but another client can create a name with any number; the token keeps such a name distinct from the real task.
 */
int segment_order(uint32_t seq, const char *token, uint32_t other_seq, const char *other_token);
/* Records the data size of the task's retry record; 0 = there is none. */
void segment_retry_size(struct task *task, int32_t bytes);
/*
 * Adds the segment to tree.changed, which the leader processes at the end of the step. Call it when tasks were added or
 * removed, or when something that prevented the segment's deletion has changed.
 */
void segment_changed(struct tree *tree, struct segment *segment);
/*
 * Removes the next segment from tree.changed and returns it, or NULL if there is none. Deleted segments are skipped,
 * and freed if they are empty.
 */
struct segment *segment_next_changed(struct tree *tree);
