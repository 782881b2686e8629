/* SPDX-License-Identifier: Apache-2.0 */
/*
 * earlier.h: names the corrections of earlier retries that override a new definition. The caller of task.retry cannot
 * see them, and may have edited one of these settings in the definition.
 */
#pragma once

#include "lib/methods/retry/retry_set.h"

/* Adds the warning EarlierCorrections to old->details if there are any. lineage is that of the old task, or NULL. */
void earlier_warn_of_corrections(const struct zkq_call *call, const struct retry_task *old, const json_t *lineage);
