/* SPDX-License-Identifier: Apache-2.0 */
/*
 * heap.c: a binary heap in which each item stores its own position.
 */
#include "core/tree/heap.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/array.h"

static uint32_t *
index_of(void *item, const struct heap_order *order)
{
	return (uint32_t *)(void *)((char *)item + order->index);
}

static void
place_at(struct heap *heap, void *item, uint32_t index, const struct heap_order *order)
{
	assert(index < heap->count);
	heap->items[index] = item;
	*index_of(item, order) = index;
}

static void
sift_up(struct heap *heap, void *item, uint32_t index, const struct heap_order *order)
{
	while (index > 0) {
		uint32_t parent = (index - 1) / 2;

		if (!order->before(item, heap->items[parent]))
			break;
		place_at(heap, heap->items[parent], index, order);
		index = parent;
	}
	place_at(heap, item, index, order);
}

static void
sift_down(struct heap *heap, void *item, uint32_t index, const struct heap_order *order)
{
	for (;;) {
		uint32_t child = index * 2 + 1;

		if (child >= heap->count)
			break;
		if (child + 1 < heap->count && order->before(heap->items[child + 1], heap->items[child]))
			child++;
		if (!order->before(heap->items[child], item))
			break;
		place_at(heap, heap->items[child], index, order);
		index = child;
	}
	place_at(heap, item, index, order);
}

void
heap_add(struct heap *heap, void *item, const struct heap_order *order)
{
	array_reserve(&heap->items, heap->count, &heap->room, sizeof *heap->items);
	sift_up(heap, item, heap->count++, order);
	assert(heap->items[*index_of(item, order)] == item);
}

void
heap_remove(struct heap *heap, void *item, const struct heap_order *order)
{
	uint32_t index = *index_of(item, order);

	assert(index < heap->count && heap->items[index] == item);
	void *last = heap->items[--heap->count];

	if (last != item) {
		if (index > 0 && order->before(last, heap->items[(index - 1) / 2]))
			sift_up(heap, last, index, order);
		else
			sift_down(heap, last, index, order);
	}
	if (!heap->count)
		heap_free(heap);
}

void *
heap_first(const struct heap *heap)
{
	return heap->count ? heap->items[0] : NULL;
}

void
heap_free(struct heap *heap)
{
	free(heap->items);
	memset(heap, 0, sizeof *heap);
}
