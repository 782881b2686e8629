/* SPDX-License-Identifier: Apache-2.0 */
/*
 * create_task.h: tasks that the leader itself creates: those out of an inbox, those of schedules. As every submitter it
 * checks in the same transaction that the segment is open and that the class is there, at version 0 each.
 */
#pragma once

#include "core/leader/rule.h"

struct create_task_queue {
	int classes_pending; /* transactions that create a class */
};

enum create_class {
	CREATE_NOW,       /* the class is there */
	CREATE_LATER,     /* it is being read or created: ask again after the next event */
	CREATE_BAD_CLASS, /* its znode is no class: tasks of it never start */
	CREATE_NO_ROOM,   /* the queue has too many classes */
};

/*
 * Whether a task of that class can be created; a class that is missing is created. text: of the class. The last two say
 * why, for people; it lives as long as the plan.
 */
enum create_class create_prepare(struct dispatcher *d, struct queue *queue, uint64_t hash, const char *text,
    const char **why);
/*
 * Adds the creation of the task in the open segment, with its conditions. Priority, class, key and when are those of
 * its text; the text must live as long as the plan. submitted_ms: by the servers' clock.
 */
void create_task(struct txn *txn, const struct queue *queue, const char *token, const struct rec_task *task,
    int64_t submitted_ms);
/* The same for the job of a schedule. entry replaces that of the job, and adds its conditions. */
void create_job(struct txn *txn, const struct queue *queue, const char *token, const struct job_plan *job,
    const struct rec_task *entry, int64_t submitted_ms);
/* The transaction was applied: opens the next segment when this one is full. */
void create_done(struct dispatcher *d, struct queue *queue, const struct zk_reply *reply);
/* No class is being created. */
bool create_idle(const struct queue *queue);
