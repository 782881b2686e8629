/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job_cache.h: keeps the last live jobs that a handle has read.
 *
 * The data of a pipeline grows with its stages, and a worker needs it for each stage that receives files.
 */
#pragma once

#include "lib/reader/members.h"

/*
 * Like job_read(), but only checks the version of the data if it has recently read that job while it was live. It then
 * sends no sync.
 */
int job_cache_read(struct zkq_call *call, const struct task_id *id, struct job_info *job);
