/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry_set.h: the tasks that one call of task.retry considers, and what the tree contains about them. These are
 * the named tasks, the skipped tasks, the dependencies of both, and the tasks that earlier retries created.
 */
#pragma once

#include <uthash.h>

#include "codec/json.h"
#include "lib/handle/requests.h"

struct retry_task {
	struct task_id id;
	char name[ID_MAX + 1]; /* the id as text */
	bool again;            /* read its result even if it was retried before */
	bool allow_unsigned;   /* accept it without a valid signature */
	UT_hash_handle hh;

	/* Set by retry_set_read(). */
	bool read;
	bool key_used; /* this call has given the retry key of the task to a new task */
	/* the task that an earlier call created to replace it; token "" = none. If set, the members below are not. */
	struct task_id retried_as;
	bool live, ended, dead;
	struct rec_result result; /* if ended; its state is STATES if it cannot be decoded */
	int error;       /* why it cannot be retried; with ZKQ_OK, the members from when to has_needs are set */
	const char *why; /* details of error, or NULL */
	struct start_rule when;
	int64_t submitted_ms;
	const char *class_text;
	uint64_t class_hash, key_hash;
	bool has_needs; /* the task is a member of a job and waits for other members */

	/* For retry.c. */
	bool named, selected, answered;
	bool existed;                  /* new_id was created by an earlier call, or has been reported already */
	struct retry_task *retried_by; /* the selected task whose retry replaces this one, usually itself; or NULL */
	const char *removed_workers;   /* the workers that the new job leaves out, or NULL */
	char new_id[ID_MAX + 1];       /* once answered without an error, or with ZKQ_EUNKNOWN */
};

struct retry_set {
	struct zkq_call *call;    /* the call, whose arena owns the tasks */
	struct retry_task *tasks; /* hash by name, in the order of their addition */
	struct signing_key *keys; /* the keys of the queues, as far as they have been read */
};

#define UNSIGNED_MESSAGE \
	"its stored definition has no valid signature, so a worker may have forged it; check it with 'zkq show', and " \
	"use --unsigned if it is genuine"

#define EACH_RETRY_TASK(set, task) for (struct retry_task *task = (set)->tasks; task; task = task->hh.next)

/* Returns the task, or NULL if it is not in the set. */
struct retry_task *retry_set_find(const struct retry_set *set, const struct task_id *id);
/* Returns the task, and adds it as unread if necessary. */
struct retry_task *retry_set_add(struct retry_set *set, const struct task_id *id);
/* Reads all unread tasks. Returns ZKQ_OK or an error of call_read(). */
int retry_set_read(struct retry_set *set);
/* Returns the signing key of a queue from which a task has been read; "" if the queue has none. */
const char *retry_set_signing_key(const struct retry_set *set, const char *queue);
