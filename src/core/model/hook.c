/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hook.c: copying and merging of hook settings.
 */
#include "core/model/hook.h"

#include <assert.h>
#include <string.h>

#include "core/model/record.h"

bool
hooks_any(const struct hooks *hooks)
{
	return hooks->on_fail || hooks->on_done || hooks->on_end || hooks->notify_count || hooks->schedule ||
	    hooks->scheduled_time || hooks->date || hooks->description || hooks->hook_of || hooks->unknown;
}

const struct hooks *
hooks_copy(struct arena *arena, const struct hooks *hooks)
{
	if (!hooks || !hooks_any(hooks))
		return NULL;
	struct hooks *copy = arena_alloc(arena, sizeof *copy);
	*copy = *hooks;
	copy->on_fail = arena_string(arena, hooks->on_fail);
	copy->on_done = arena_string(arena, hooks->on_done);
	copy->on_end = arena_string(arena, hooks->on_end);
	copy->schedule = arena_string(arena, hooks->schedule);
	copy->scheduled_time = arena_string(arena, hooks->scheduled_time);
	copy->date = arena_string(arena, hooks->date);
	copy->time_of_day = arena_string(arena, hooks->time_of_day);
	copy->description = arena_string(arena, hooks->description);
	copy->hook_of = arena_string(arena, hooks->hook_of);
	copy->signature = arena_string(arena, hooks->signature);
	for (int i = 0; i < hooks->notify_count; i++)
		copy->notify[i] = arena_string(arena, hooks->notify[i]);
	return copy;
}

static void
add_unique(struct arena *arena, const char **list, int *count, const char *text)
{
	for (int i = 0; text && i < *count; i++)
		if (strcmp(list[i], text) == 0)
			return;
	if (text)
		list[(*count)++] = arena_string(arena, text);
}

void
hooks_add_targets(struct arena *arena, const struct hooks *hooks, struct rec_hook *record)
{
	assert(record->target_count + NOTIFY_MAX <= HOOK_TARGETS_MAX);
	for (int i = 0; hooks && i < hooks->notify_count; i++)
		add_unique(arena, record->targets, &record->target_count, hooks->notify[i]);
}

void
hooks_add_commands(struct arena *arena, const struct hooks *hooks, bool failed, struct rec_hook *record)
{
	if (!hooks)
		return;
	assert(record->command_count + 2 <= HOOK_COMMANDS_MAX);
	add_unique(arena, record->commands, &record->command_count, failed ? hooks->on_fail : hooks->on_done);
	add_unique(arena, record->commands, &record->command_count, hooks->on_end);
}

struct rec_hook
hooks_with_queue(struct arena *arena, const struct rec_hook *record, const struct hooks *queue_hooks)
{
	struct rec_hook all = *record;

	if (record->queue_commands)
		hooks_add_commands(arena, queue_hooks, record->state != STATE_DONE, &all);
	if (record->queue_targets)
		hooks_add_targets(arena, queue_hooks, &all);
	return all;
}
