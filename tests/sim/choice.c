/* SPDX-License-Identifier: Apache-2.0 */
/* Subsets of numbered actions; see choice.h. */
#include "choice.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define RANGE_MAX 10000000 /* more than any run has faults: a mistyped number must not fill the memory */

bool
choice_has(const struct choice *choice, uint64_t index)
{
	int low = 0, high = choice->count;

	if (!choice->some)
		return true;
	while (low < high) {
		int middle = (low + high) / 2;

		if (choice->list[middle] < index)
			low = middle + 1;
		else
			high = middle;
	}
	return low < choice->count && choice->list[low] == index;
}

void
choice_none(struct choice *choice)
{
	choice->some = true;
	choice->count = 0;
}

void
choice_add(struct choice *choice, uint32_t index)
{
	if (choice->count == choice->room) {
		choice->room = choice->room ? choice->room * 2 : 16;
		choice->list = realloc(choice->list, (size_t)choice->room * sizeof *choice->list);
		if (!choice->list)
			abort();
	}
	choice->list[choice->count++] = index;
}

void
choice_copy(const struct choice *choice, struct choice *copy)
{
	*copy = (struct choice){ .some = choice->some };
	for (int i = 0; i < choice->count; i++)
		choice_add(copy, choice->list[i]);
}

void
choice_free(struct choice *choice)
{
	free(choice->list);
	*choice = (struct choice){ 0 };
}

bool
choice_parse(struct choice *choice, const char *text)
{
	char *end;

	if (strcmp(text, "all") == 0)
		return true;
	choice_none(choice);
	if (strcmp(text, "none") == 0)
		return true;
	for (;; text = end + 1) {
		unsigned long from = strtoul(text, &end, 10), to = from;

		if (end == text || *text == '-')
			return false;
		if (*end == '-') {
			const char *second = end + 1;

			to = strtoul(second, &end, 10);
			if (end == second)
				return false;
		}
		if (to < from || to > RANGE_MAX || (choice->count && from <= choice->list[choice->count - 1]))
			return false;
		for (unsigned long i = from; i <= to; i++)
			choice_add(choice, (uint32_t)i);
		if (!*end)
			return true;
		if (*end != ',')
			return false;
	}
}

void
choice_print(const struct choice *choice, char *text, size_t size)
{
	size_t len = 0;

	snprintf(text, size, "%s", choice->some ? "none" : "all");
	for (int i = 0; i < choice->count && len + 24 < size; i++) {
		int last = i;

		while (last + 1 < choice->count && choice->list[last + 1] == choice->list[last] + 1)
			last++;
		len += (size_t)snprintf(text + len, size - len, last > i ? "%s%u-%u" : "%s%u", i ? "," : "",
		    choice->list[i], choice->list[last]);
		i = last;
	}
}
