/* SPDX-License-Identifier: Apache-2.0 */
/*
 * array.c: dynamic arrays that double their capacity.
 */
#include "core/util/array.h"

#include <assert.h>
#include <string.h>

#include "core/util/alloc.h"

#define INITIAL_CAPACITY 8

void
array_reserve(void *list, uint32_t count, uint32_t *room, size_t size)
{
	void *elements;

	assert(count <= *room);
	if (count < *room)
		return;
	*room = *room ? *room * 2 : INITIAL_CAPACITY;
	memcpy(&elements, list, sizeof elements); /* memcpy(), because list may point to a pointer of any type */
	elements = xreallocarray(elements, *room, size);
	memcpy(list, &elements, sizeof elements);
}

void *
array_add(void *list, int *count, int *room, size_t size)
{
	char *elements;

	assert(*count >= 0 && size > 0);
	array_reserve(list, (uint32_t)*count, (uint32_t *)room, size);
	memcpy(&elements, list, sizeof elements);
	return memset(elements + (size_t)(*count)++ * size, 0, size);
}
