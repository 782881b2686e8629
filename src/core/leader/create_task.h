/* SPDX-License-Identifier: Apache-2.0 */
/*
 * create_task.h: creates tasks on the leader, for the inbox, schedules and hooks. As with any submitter, the caller's
 * transaction must check that the segment and the class both have version 0, which means that they are open.
 */
#pragma once

#include "core/leader/rule.h"

struct create_task_queue {
	int classes_pending; /* the number of pending transactions that create a class */
};

enum create_class {
	CREATE_NOW,       /* the class exists */
	CREATE_LATER,     /* the class or the signing key is not available yet; call again after the next event */
	CREATE_BAD_CLASS, /* the class znode is invalid, so its tasks could never start */
	CREATE_NO_ROOM,   /* the queue has too many classes */
};

/*
 * Returns whether a task of the class with this hash and text can be created now, and starts to create the class if it
 * is missing. For CREATE_BAD_CLASS and CREATE_NO_ROOM, sets *why to an error message that lives as long as the plan.
 */
enum create_class create_prepare(struct dispatcher *d, struct queue *queue, uint64_t hash, const char *text,
    const char **why);
/*
 * Adds operations to txn that create the task and its conditions in the queue's open segment. The priority, class,
 * affinity key and start rule in *task must match its text, which must live as long as the plan. submitted_ms is the
 * submission time on the servers' clock, from which relative start times are computed.
 */
void create_task(struct txn *txn, const struct queue *queue, const char *token, const struct rec_task *task,
    int64_t submitted_ms);
/*
 * Like create_task(), but creates the job for one run of a schedule. entry is the task that represents the job as a
 * whole; it is used instead of job->entry, and supplies the start conditions.
 */
void create_job(struct txn *txn, const struct queue *queue, const char *token, const struct job_plan *job,
    const struct rec_task *entry, int64_t submitted_ms);
/* Call this after a transaction that creates tasks has succeeded. Opens the next segment if the current one is full. */
void create_done(struct dispatcher *d, struct queue *queue, const struct zk_reply *reply);
/* Returns whether no transaction that creates a class is pending. */
bool create_idle(const struct queue *queue);
