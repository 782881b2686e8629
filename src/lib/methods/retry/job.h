/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job.h: continues an ended job as a new job. See "Retries" in PROTOCOL.md.
 */
#pragma once

#include "lib/methods/retry/retry_set.h"

/*
 * Completes "job", which is the entry for the retry of the selected job "old", and submits it unless set->dry_run. Adds
 * to old->details. Blocks, and returns as job_submit() does. A job that cannot be retried gives ZKQ_EINVAL or
 * ZKQ_EBUSY, and a message in the error of the call.
 */
int job_retry(struct retry_set *set, struct retry_task *old, json_t *job, json_t *reply);
