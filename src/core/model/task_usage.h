/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task_usage.h: the accounting of one task, which passes from each retry record to the next, and finally to the result.
 */
#pragma once

#include "core/model/record.h"
#include "core/util/arena.h"

/* The usage of a task that requests the default resources, and has no measured attempt. */
#define TASK_USAGE_DEFAULT ((struct task_usage){ .recorded = true, .slots = UNIT })

/*
 * Returns the usage for the next record of a task, with its resources in arena. past is from the retry record, or all
 * zero. need is what the task's class requests. If the class is not known, pass NULL to keep the request in past.
 */
struct task_usage task_usage_continue(struct arena *arena, const struct task_usage *past, const struct need *need);
/* Adds an attempt to the totals, unless its times are unknown. The times of an attempt that never started are 0. */
void task_usage_add(struct task_usage *usage, const struct outcome *outcome);
/* Returns how many of the task's attempts are missing from the totals. */
uint32_t task_usage_unknown(const struct task_usage *usage, uint32_t attempts);
/* Returns a copy whose resources are in arena. */
struct task_usage task_usage_copy(struct arena *arena, const struct task_usage *usage);
