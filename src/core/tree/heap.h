/* SPDX-License-Identifier: Apache-2.0 */
/*
 * heap.h: a binary heap of pointers from which any item can be removed. A zeroed struct heap is empty.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct tree;

struct heap {
	void **items;
	uint32_t count, room;
};

/* The ordering of a heap. A heap must always be used with the same ordering. */
struct heap_order {
	bool (*before)(const void *a, const void *b); /* returns whether a precedes b */
	size_t index; /* offsetof() a uint32_t member in which the heap stores the item's position */
};

void heap_add(struct heap *heap, void *item, const struct heap_order *order);
/* Removes an item, which must be in the heap. */
void heap_remove(struct heap *heap, void *item, const struct heap_order *order);
void *heap_first(const struct heap *heap); /* returns NULL if the heap is empty */
void heap_free(struct heap *heap);         /* does not free the items */
