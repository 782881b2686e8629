/* SPDX-License-Identifier: Apache-2.0 */
/*
 * arena.h: memory that is freed all at once. Plans and decoded replies are allocated in arenas; resetting an arena
 * invalidates every pointer into it.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct arena_block;

/* A zero-initialized struct is a valid empty arena. */
struct arena {
	struct arena_block *blocks; /* newest first */
	size_t bytes;               /* the capacity of all blocks */
};

/* A position in an arena. */
struct arena_mark {
	struct arena_block *block;
	size_t used;
};

/* Returns zeroed memory, aligned for any type and valid until arena_reset() or arena_free(). Never fails. */
void *arena_alloc(struct arena *arena, size_t size);
/*
 * Makes room for one more element of size bytes in an array that has count elements and a capacity of *room. Returns
 * the array, which is a larger copy in the arena if it was full. elements may be NULL while *room is 0.
 */
void *arena_reserve(struct arena *arena, void *elements, int count, int *room, size_t size);
/* Copies len bytes of data and appends a NUL. data may be NULL when len is 0. */
char *arena_copy(struct arena *arena, const void *data, size_t len);
/* Copies a string into the arena. Returns NULL if string is NULL. */
char *arena_string(struct arena *arena, const char *string);
char *arena_printf(struct arena *arena, const char *format, ...) __attribute__((format(printf, 2, 3)));
struct arena_mark arena_mark(const struct arena *arena);
/* Invalidates the allocations and the marks that were made after this mark. */
void arena_release(struct arena *arena, struct arena_mark mark);
/* Invalidates all allocations, but keeps one block for reuse. */
void arena_reset(struct arena *arena);
/* Frees everything; the arena is empty and usable afterwards. */
void arena_free(struct arena *arena);
