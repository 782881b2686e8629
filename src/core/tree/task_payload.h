/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task_payload.h: reads the payload of a task, from its own znode or its batch, together with its retry record. The
 * leader needs both to write a result itself, and to update a task.
 *
 * Concurrent reads of tasks in the same batch share one request.
 *
 * To end a task, the leader calls task_payload_read() and then builds the result with task_payload_result(). A task
 * whose payload cannot be read is ended all the same.
 */
#pragma once

#include "core/model/retry.h"
#include "core/tree/tree.h"

struct batch_text;
struct task;
struct task_payload;
typedef void task_payload_fn(struct tree *tree, struct task_payload *text);

struct task_payload {
	struct read *out;
	struct batch_text *batch; /* the batch read that this payload waits for; prev and next link its waiters */
	struct task_payload *prev, *next;
	const struct task *task;
	task_payload_fn *callback;
	void *owner;
	bool known; /* the read is complete, and the following members are valid */
	enum rc rc; /* RC_NONODE = the task does not exist; other errors = it could not be read */
	char *text; /* the task's JSON; NULL = not available */
	size_t len;
	char *invalid;                      /* why the payload is not a valid task, or NULL */
	char *name;                         /* display name, or NULL */
	char *submitter, *person, *command; /* as in struct rec_task */
	int64_t submitted_ms;               /* from task_submission_time(); 0 = unknown */
	int64_t accepted_ms;                /* from task_acceptance_time() */
	struct retry_record *retry_record;  /* the retry record, or NULL */
	const struct hooks *hooks;          /* in arena; NULL = none */
	struct arena arena;
	/* For the entry task of a job: */
	const char *removed_workers; /* as in struct rec_task; in arena */
	bool has_job_data;
	struct rec_job_data job_data; /* in arena */
	size_t job_bytes;             /* an upper bound for what the job adds to its result */
	/* If the job has hooks and all members have ended: the results of the first that have failed; in arena. */
	struct rec_result *failed_members;
	int failed_member_count;
	struct left_files *left_files; /* for the job's result, without "members"; in arena; NULL = none */
};

/*
 * Frees the previous contents of text, and starts reading the task's payload into it. got is called once, in a later
 * step, unless task_payload_free() is called first; owner is stored for its use. Until then, task and text must stay at
 * their addresses, and the task must be in a phase in which nothing else ends or changes it.
 */
void task_payload_read(struct tree *tree, struct task_payload *text, const struct task *task, task_payload_fn *callback,
    void *owner);
/* Returns whether a read is in progress. */
bool task_payload_busy(const struct task_payload *text);
/* Cancels any read, frees the contents and zeroes the struct. It is safe to call this on a zeroed struct. */
void task_payload_free(struct tree *tree, struct task_payload *text);
/*
 * Returns the part of a result that describes the task: its id, name, class, priority, earlier attempts and text (NULL
 * if it could not be read), and the current time. The strings are in the arena of the plan.
 */
struct rec_result task_payload_result(struct tree *tree, const struct task_payload *text, const struct task *task);
