/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task_payload.h: what a task says, wherever it lies: in its own znode or in its batch; and what is recorded of its
 * attempts. For results that a leader writes itself, which carry both, and for changes of a task.
 *
 * Whoever wants several tasks of one batch at a time reads it once.
 *
 * To end a task, the leader calls task_payload_read() and then builds the result with task_payload_result(). A task
 * whose text cannot be read is ended all the same.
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
	struct batch_text *batch; /* it waits for this one, and is among: */
	struct task_payload *prev, *next;
	const struct task *task;
	task_payload_fn *got;
	void *owner;
	bool known; /* the following is */
	enum rc rc; /* RC_NONODE: there is no such task; others but RC_OK: what kept it from being read */
	char *text; /* NULL = none */
	size_t len;
	char *invalid;             /* why it is no task, or NULL */
	char *name;                /* label, or NULL */
	char *submitter, *command; /* as in struct rec_task */
	struct history *past;      /* its retry record, or NULL */
	const struct hooks *hooks; /* in arena; NULL = none */
	struct arena arena;
	/* Of the entry of a job: */
	bool has_job_data;
	struct rec_job_data job_data; /* in arena */
	size_t job_bytes;             /* an upper bound for what the job adds to its result */
};

/*
 * Begins to read; got is called once, in a later step, unless task_payload_free() comes first. task and text stay where
 * they are meanwhile, and the task is in a phase in which nobody else ends or changes it. What text held before is
 * freed.
 */
void task_payload_read(struct tree *tree, struct task_payload *text, const struct task *task, task_payload_fn *got,
    void *owner);
/* Whether it is being read. */
bool task_payload_busy(const struct task_payload *text);
/* Stops reading, frees what was read; it is all zero then. May be called with one that is. */
void task_payload_free(struct tree *tree, struct task_payload *text);
/*
 * Returns the part of a result that describes the task: its id, name, class, priority, earlier attempts and text (NULL
 * if it could not be read), and the current time. The strings are in the arena of the plan.
 */
struct rec_result task_payload_result(struct tree *tree, const struct task_payload *text, const struct task *task);
