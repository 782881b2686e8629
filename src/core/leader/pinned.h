/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pinned.h: tasks that can run on one particular worker only, some of which need that worker to be drained first.
 */
#pragma once

#include "core/leader/rule.h"

struct pinned_rule {
	int64_t check_ms;  /* the tasks are checked again at this time at the latest */
	struct read *root; /* reads the list of access keys; NULL until a task needs a shared worker drained */
};

/* The contents of R/drain/<worker>. The znode is read only if the worker is draining, or if a task needs it drained. */
struct pinned_worker {
	bool known, drained;
	struct task_id task; /* the task for which the leader has drained the worker; token "" = none */
	char tag[WORKER_NAME_MAX + 1];
	char key_queue[QUEUE_NAME_MAX + 1]; /* as in struct rec_drain, with "" for NULL */
	bool after_failure;                 /* as in struct rec_drain */
	bool failed;                        /* that task has ended without success, so the worker stays drained */
	bool writing;
};

void pinned_run(struct dispatcher *d);
