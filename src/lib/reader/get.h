/* SPDX-License-Identifier: Apache-2.0 */
/*
 * get.h: reads the current state of tasks.
 */
#pragma once

#include "lib/handle/snapshot.h"
#include "lib/reader/filter.h"

#define NO_TASK_MESSAGE "no such task, or its result was removed by retention"
#define NO_MEMBER_MESSAGE "the job has no such member, or the member's result was removed by retention"

/* task is borrowed. The function may use the call, for example to send requests. */
typedef void task_fn(void *context, int index, json_t *task);

/*
 * Calls each for every id, in order, with the task object or an error_item() with ZKQ_ENOENT. An id may also be the
 * name of a znode in an inbox. Returns an error of call_read(), ZKQ_ENOTREE or ZKQ_ENOAUTH; the remaining ids then get
 * no callback.
 */
int get_tasks(struct zkq_call *call, const char *const *ids, int count, task_fn *each, void *context);
/* Like get_tasks() for the member "id" of each element of rows, which is also the context of each. */
int get_tasks_of_rows(struct zkq_call *call, json_t *rows, task_fn *each);
/* Reads one task. *task is a new reference, or NULL after an error, which may also be ZKQ_ENOENT. */
int get_task(struct zkq_call *call, const char *id, json_t **task);

/* The information read about an existing task. */
struct found_task {
	json_t *object;
	/* The cluster state. It is not loaded if all tasks have ended. */
	const struct tree_snapshot *snapshot;
	struct task *task;  /* in the snapshot; NULL if the task has ended or is in an inbox */
	struct node node;   /* without task: the znode of the result, or in the inbox */
	enum reason reason; /* unless it has ended */
	/* For a job: the member that explains best why the job waits, or NULL, and its reason. */
	struct task *next_member;
	enum reason next_reason;
	/* With "brief": the task, member or dependency that is unlikely to start unless a user acts, or NULL. */
	struct task *stuck;
	enum reason stuck_reason;
	struct rec_retry retry;
	bool started;        /* the task's claim is marked as started */
	const char *invalid; /* describes a condition or request of the task that the leader cannot handle, or NULL */
};

/* May add members to found->object. */
typedef void inspect_fn(struct zkq_call *call, const struct found_task *found, void *context);

/* Like get_tasks(), but reads the whole of every queue, and passes each task that exists to inspect first. */
int inspect_tasks(struct zkq_call *call, const char *const *ids, int count, inspect_fn *inspect, task_fn *each,
    void *context);
typedef void missing_fn(void *context, int index);
/* Like inspect_tasks(), but calls on_missing in place of each for an id that names nothing, unless it is NULL. */
int inspect_tasks_or_missing(struct zkq_call *call, const char *const *ids, int count, inspect_fn *inspect,
    task_fn *each, missing_fn *on_missing, void *context);

/*
 * Describes the limit that has removed the results of the id's segment, or returns NULL if none is known. cache is an
 * object that saves reads in further calls, or NULL.
 */
const char *find_removal_limit(struct zkq_call *call, const char *id, json_t *cache);
/* Returns the message usual for an id that has no result, with that limit. The text may be in the arena of the call. */
const char *describe_absence(struct zkq_call *call, const char *id, const char *usual, json_t *cache);
/* Sets the error of the call to such a message, and returns ZKQ_ENOENT, unless history_check() fails. */
int fail_no_task(struct zkq_call *call, const char *id);
