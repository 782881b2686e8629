/* SPDX-License-Identifier: Apache-2.0 */
/*
 * left_files.c: copies and measures the record of left files.
 */
#include "core/model/left_files.h"

#include <string.h>

struct left_files *
left_files_copy(struct arena *arena, const struct left_files *left)
{
	if (!left)
		return NULL;
	struct left_files *copy = arena_alloc(arena, sizeof *copy);

	*copy = *left;
	for (int i = 0; i < LEFT_NAMES_MAX; i++)
		copy->names[i] = arena_string(arena, left->names[i]);
	copy->directory = arena_string(arena, left->directory);
	copy->stage = arena_string(arena, left->stage);
	copy->member = arena_string(arena, left->member);
	copy->worker = arena_string(arena, left->worker);
	return copy;
}

static size_t
length_of(const char *text)
{
	return text ? strlen(text) : 0;
}

size_t
left_files_text_bytes(const struct left_files *left)
{
	size_t bytes = length_of(left->directory) + length_of(left->stage);

	for (int i = 0; i < LEFT_NAMES_MAX; i++)
		bytes += length_of(left->names[i]);
	return bytes + length_of(left->member) + length_of(left->worker);
}
