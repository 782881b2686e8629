/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task_usage.c: the accounting of one task; see task_usage.h.
 */
#include "core/model/task_usage.h"

#include <assert.h>

struct task_usage
task_usage_continue(struct arena *arena, const struct task_usage *past, const struct need *need)
{
	struct task_usage usage = past->recorded ? *past : TASK_USAGE_DEFAULT;

	if (need) {
		usage.slots = need->slots;
		usage.resources = need->resources.count ? &need->resources : NULL;
	}
	return task_usage_copy(arena, &usage);
}

void
task_usage_add(struct task_usage *usage, const struct outcome *outcome)
{
	assert(usage->recorded);
	if (outcome->times_unknown)
		return;
	usage->measured++;
	usage->run_seconds += outcome->run_seconds;
	usage->cpu_seconds += outcome->cpu_seconds;
}

uint32_t
task_usage_unknown(const struct task_usage *usage, uint32_t attempts)
{
	return attempts > usage->measured ? attempts - usage->measured : 0;
}

struct task_usage
task_usage_copy(struct arena *arena, const struct task_usage *usage)
{
	struct task_usage copy = *usage;

	if (usage->resources) {
		struct amounts *resources = arena_alloc(arena, sizeof *resources);

		*resources = *usage->resources;
		copy.resources = resources;
	}
	return copy;
}
