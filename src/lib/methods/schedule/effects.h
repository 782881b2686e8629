/* SPDX-License-Identifier: Apache-2.0 */
/*
 * effects.h: what a change of a schedule means for its unfinished runs, and for today.
 */
#pragma once

#include "lib/handle/method.h"

/*
 * Adds "unfinished" and "days_without_run" to the reply of schedule.set, which must already have the new record and the
 * changed fields. old is the record before the change. Blocks, and returns ZKQ_OK or an error of call_read().
 */
int describe_effects(struct zkq_call *call, const char *queue, const char *name, const json_t *old);
