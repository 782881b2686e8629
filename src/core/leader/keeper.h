/* SPDX-License-Identifier: Apache-2.0 */
/*
 * keeper.h: chooses the job that loses its kept results as the last resort. See "Kept results" in PROTOCOL.md. A keeper
 * is named by the token of a job, or by "" for all results that are kept by their own ids.
 */
#pragma once

#include "core/leader/result_set.h"

/*
 * Returns the keeper that has overdrawn the memory budget, in the arena of the plan, or NULL if the kept results of
 * the queue may stay. sets is the hash table of its measured sets.
 */
const char *keeper_find_culprit(struct dispatcher *d, const struct queue *queue, const struct result_set *sets);
/* Returns the results of a set that a keeper keeps. */
struct kept_size keeper_results_in(const struct result_set *set, const char *token);
