/* SPDX-License-Identifier: Apache-2.0 */
/*
 * list_filter.c: decides which tasks belong to a list, and gives them.
 */
#include <fnmatch.h>
#include <string.h>

#include "lib/task/list_old.h"

void
list_filter_deliver(struct list *list, const struct zkq_info *info)
{
	list->given++;
	list->callback(list->query.context, list->given - 1, ZKQ_OK, info);
}

bool
list_filter_state(const struct list *list, const char *state)
{
	for (int i = 0; i < list->state_count; i++)
		if (!strcmp(list->states[i], state))
			return true;
	return !list->state_count;
}

bool
list_filter_name(const struct list *list, const char *name)
{
	return !list->name || fnmatch(list->name, name ? name : "", 0) == 0;
}
