/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task_list.h: the summary of the method task.list, which cluster.overview shares.
 */
#pragma once

#include "lib/diagnosis/problems.h"

/* Adds the totals of the parts to summary. worker is the name of a selected worker, or NULL. */
void summarize_parts(json_t *summary, const struct cluster_parts *parts, const char *worker);
