/* SPDX-License-Identifier: Apache-2.0 */
/* heap.h: things in an order: tasks, conditions. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct tree;

struct heap {
	void **items;
	uint32_t count, room;
};

/* Each heap must be used with one order only. */
struct heap_order {
	bool (*before)(const void *a, const void *b); /* whether a comes first */
	size_t index;                                 /* where in an item its index stands, an uint32_t: offsetof() */
};

void heap_add(struct heap *heap, void *item, const struct heap_order *order);
/* The item must be in it. */
void heap_remove(struct heap *heap, void *item, const struct heap_order *order);
void *heap_first(const struct heap *heap); /* NULL = it is empty */
void heap_free(struct heap *heap);         /* not the items */
