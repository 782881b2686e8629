/* SPDX-License-Identifier: Apache-2.0 */
/*
 * arena.c: a bump allocator over a list of blocks.
 */
#include "core/util/arena.h"

#include <assert.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"

/* AddressSanitizer detects neither an overrun within a block nor a stale pointer into a block that is reused. */
#if defined(__SANITIZE_ADDRESS__) && !defined(ARENA_BLOCK_SIZE)
#define ARENA_BLOCK_SIZE 0
#endif
#ifndef ARENA_BLOCK_SIZE
#define ARENA_BLOCK_SIZE 16384 /* fits the plan of a typical step; 0 = one block per allocation */
#endif
#define ALIGNMENT _Alignof(max_align_t)
/* The first capacity in arena_reserve(). An outgrown array stays in the arena, so growing should be rare. */
#define INITIAL_ELEMENTS 16

struct arena_block {
	struct arena_block *next;
	size_t size; /* capacity of data, in bytes */
	size_t used;
	max_align_t data[];
};

void *
arena_alloc(struct arena *arena, size_t size)
{
	struct arena_block *block = arena->blocks;
	/* A large request gets its own block from calloc(), whose pages cost nothing until they are used. */
	const bool is_large = size > ARENA_BLOCK_SIZE;

	if (size > SIZE_MAX / 2)
		out_of_memory();
	if (!block || block->size - block->used < size) {
		size_t capacity = is_large ? size : ARENA_BLOCK_SIZE;

		block = is_large ? xcalloc(1, sizeof *block + capacity) : xmalloc(sizeof *block + capacity);
		arena->bytes += capacity;
		block->size = capacity;
		block->used = 0;
		block->next = arena->blocks;
		arena->blocks = block;
	}
	assert(block->used <= block->size && size <= block->size - block->used);
	void *memory = (char *)block->data + block->used;
	size_t aligned = (size + ALIGNMENT - 1) / ALIGNMENT * ALIGNMENT;
	block->used = aligned < block->size - block->used ? block->used + aligned : block->size;
	return is_large ? memory : memset(memory, 0, size);
}

void *
arena_reserve(struct arena *arena, void *elements, int count, int *room, size_t size)
{
	assert(count >= 0 && count <= *room);
	if (count < *room)
		return elements;
	*room = *room * 2 + INITIAL_ELEMENTS;
	void *larger = arena_alloc(arena, (size_t)*room * size);

	if (count > 0)
		memcpy(larger, elements, (size_t)count * size);
	return larger;
}

char *
arena_copy(struct arena *arena, const void *data, size_t len)
{
	char *copy = arena_alloc(arena, len + 1);

	assert(data || len == 0);
	if (len)
		memcpy(copy, data, len);
	return copy;
}

char *
arena_string(struct arena *arena, const char *string)
{
	return string ? arena_copy(arena, string, strlen(string)) : NULL;
}

char *
arena_printf(struct arena *arena, const char *format, ...)
{
	va_list list;

	va_start(list, format);
	int len = vsnprintf(NULL, 0, format, list);
	va_end(list);
	if (len < 0)
		out_of_memory();
	char *text = arena_alloc(arena, (size_t)len + 1);
	va_start(list, format);
	vsnprintf(text, (size_t)len + 1, format, list);
	va_end(list);
	return text;
}

struct arena_mark
arena_mark(const struct arena *arena)
{
	return (struct arena_mark){ arena->blocks, arena->blocks ? arena->blocks->used : 0 };
}

void
arena_release(struct arena *arena, struct arena_mark mark)
{
	while (arena->blocks != mark.block) {
		struct arena_block *block = arena->blocks;

		assert(block);
		arena->blocks = block->next;
		arena->bytes -= block->size;
		free(block);
	}
	if (mark.block) {
		assert(mark.used <= mark.block->used);
		mark.block->used = mark.used;
	}
}

void
arena_reset(struct arena *arena)
{
	struct arena_block *keep = NULL;

	for (struct arena_block *block = arena->blocks, *next; block; block = next) {
		next = block->next;
		if (!keep && block->size == ARENA_BLOCK_SIZE)
			keep = block;
		else
			free(block);
	}
	if (keep) {
		keep->next = NULL;
		keep->used = 0;
	}
	*arena = (struct arena){ keep, keep ? keep->size : 0 };
}

void
arena_free(struct arena *arena)
{
	arena_release(arena, (struct arena_mark){ 0 });
}
