/* SPDX-License-Identifier: Apache-2.0 */
/*
 * drain_tag.h: the tag of a drain, which decides which later task may take it over after a failure. It is the hash of
 * the task, and for the run of a stored job also that of its values, as in "TASK-VALUES".
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "core/util/arena.h"

/* Returns the tag in the arena. values_hash is 0 if there are no values. */
static inline const char *
drain_tag_format(struct arena *arena, uint64_t task_hash, int64_t values_hash)
{
	if (!values_hash)
		return arena_printf(arena, "%016llx", (unsigned long long)task_hash);
	return arena_printf(arena, "%016llx-%llx", (unsigned long long)task_hash, (unsigned long long)values_hash);
}

/* Returns whether two tags differ at most in their values. */
static inline bool
drain_tag_has_same_task(const char *one, const char *other)
{
	const size_t len = strcspn(one, "-");

	return len == strcspn(other, "-") && strncmp(one, other, len) == 0;
}
