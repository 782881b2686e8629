/* SPDX-License-Identifier: Apache-2.0 */
/*
 * array.h: lists that grow at their end.
 */
#pragma once

#include <stddef.h>

/*
 * Appends a zeroed element of size bytes, increments *count and returns the element. list is the address of the pointer
 * to the first element, which is NULL while *room is 0. The elements may move. Never fails. The caller frees the list.
 */
void *array_add(void *list, int *count, int *room, size_t size);
