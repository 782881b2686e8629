/* SPDX-License-Identifier: Apache-2.0 */
#include "core/util/array.h"

#include <string.h>

#include "core/util/alloc.h"

#define ROOM_FIRST 64

void *
array_add(void *list, int *count, int *room, size_t size)
{
	char *elements;

	memcpy(&elements, list, sizeof elements); /* a pointer to any type */
	if (*count == *room) {
		int more = *room ? *room * 2 : ROOM_FIRST;

		elements = xreallocarray(elements, (size_t)more, size);
		memcpy(list, &elements, sizeof elements);
		*room = more;
	}
	return memset(elements + (size_t)(*count)++ * size, 0, size);
}
