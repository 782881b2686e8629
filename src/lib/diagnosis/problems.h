/* SPDX-License-Identifier: Apache-2.0 */
/*
 * problems.h: the one list of problems, for task.list, cluster.overview and cluster.doctor. This file reads the
 * facts; the rules are in core/model/problem.h and core/tree/diagnose.h.
 */
#pragma once

#include "lib/methods/view/failures.h"
#include "lib/reader/list.h"

/* Unless the doctor asks, more schedules than this are only counted, because each takes two watches and three reads. */
#define SCHEDULES_EXAMINED 1000

/* The arrays of describe_dispatchers(), describe_workers(), describe_queues() and describe_schedules(), or NULL. */
struct cluster_parts {
	json_t *dispatchers, *workers, *queues, *schedules;
};

struct diagnosis {
	struct task_list list; /* has the call and the snapshot */
	struct cluster_parts parts;
	json_t *all_workers; /* parts.workers, and those that are down or only have a drain */
	json_t *stores;      /* from store_read_instances() */
	struct open_failures failures;
	json_t *problems; /* rows of describe_problem(), the most severe first */
};

/*
 * Reads the cluster, or the queue in the request of the call, and finds its problems. schedules_max is as "most" in
 * struct schedule_query. Returns an error of failures_load_with_snapshot(). In any case, call diagnosis_free().
 */
int diagnosis_run(struct zkq_call *call, int schedules_max, struct diagnosis *diagnosis);
/* Also accepts a struct that is partly or all zero. */
void diagnosis_free(struct diagnosis *diagnosis);
