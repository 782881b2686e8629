/* SPDX-License-Identifier: Apache-2.0 */
/*
 * problems.h: finds what needs the attention of an operator, in the facts that cluster.overview has read.
 */
#pragma once

#include "lib/handle/snapshot.h"
#include "lib/methods/view/task_list.h"

/* More groups of tasks that cannot start are not reported. */
#define STUCK_MAX 10

/* Tasks of one class that cannot start until an operator acts. */
struct stuck_tasks {
	const struct task *first;
	enum reason reason;
	int64_t count;
};

struct cluster_facts {
	struct zkq_call *call;
	const struct tree_snapshot *snapshot;
	struct cluster_parts
	    parts;        /* the schedules have been evaluated; the workers include absent ones with a drain */
	json_t *failures; /* the reply of failure.list */
	json_t *running;  /* the task objects of the jobs and tasks that the overview shows */
	struct stuck_tasks stuck[STUCK_MAX];
	int stuck_count;
	json_t *stuck_objects; /* for each, the task object of the first task or of its job */
};

/*
 * Adds "problems" and "advice" to the reply of the call. They include the last findings of cluster.doctor, which a
 * watch runs in the background when it is due.
 */
void problems_describe(const struct cluster_facts *facts);
