/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task_list.h: the summary of the method task.list, which cluster.overview shares.
 */
#pragma once

#include "base/members.h"

/* The arrays of describe_dispatchers(), describe_workers(), describe_queues() and describe_schedules(), or NULL. */
struct cluster_parts {
	json_t *dispatchers, *workers, *queues, *schedules;
};

/* More schedules than this are only counted, because each costs two reads. */
#define SCHEDULES_READ 200

/* Adds the totals of the parts to summary. worker is the name of a selected worker, or NULL. */
void summarize_parts(json_t *summary, const struct cluster_parts *parts, const char *worker);
void cluster_parts_free(struct cluster_parts *parts);
