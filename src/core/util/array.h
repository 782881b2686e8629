/* SPDX-License-Identifier: Apache-2.0 */
/*
 * array.h: dynamic arrays. The caller keeps the pointer, the element count and the capacity ("room").
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/*
 * Appends a zeroed element of size bytes, increments *count and returns the element. list is the address of the pointer
 * to the first element, which is NULL while *room is 0. The elements may move. Never fails. The caller frees the list.
 */
void *array_add(void *list, int *count, int *room, size_t size);
/* Like array_add(), but only ensures capacity for one more element, without initializing or counting it. */
void array_reserve(void *list, uint32_t count, uint32_t *room, size_t size);
