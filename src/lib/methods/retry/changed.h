/* SPDX-License-Identifier: Apache-2.0 */
/*
 * changed.h: the members of a job whose definitions a retry changes. The functions return as job_retry() does.
 */
#pragma once

#include "lib/methods/retry/rebuild.h"

/* Corrects rebuild->next, sets rebuild->changed, and updates the table of digests. Blocks. */
int changed_apply_correction(struct rebuild *rebuild);
/* Adds the members to rebuild->changed that receive from a task or job that has been retried since. May block. */
int changed_compare_sources(struct rebuild *rebuild);
/*
 * Refuses to keep the results of changed members unless the request has "keep_results", and records that choice in the
 * lineage. Call it after actions_choose().
 */
int changed_check_kept(const struct rebuild *rebuild);
