/* SPDX-License-Identifier: Apache-2.0 */
/*
 * path_list.c: collects sets of paths, and formats them for messages.
 */
#include "config.h"

#include "cli/returned/path_list.h"

#include "base/words.h"

void
path_set_add(json_t **set, const char *path)
{
	if (!*set)
		*set = json_object();
	json_object_set_new_nocheck(*set, path, json_true());
}

void
path_list_add(struct path_list *list, const char *path)
{
	const size_t count = path_list_count(list);

	if (json_object_get(list->set, path))
		return;
	path_set_add(&list->set, path);
	if (count <= PATHS_SHOWN)
		append_format(list->text, sizeof list->text, ", ", "%s", count < PATHS_SHOWN ? path : "...");
}

size_t
path_list_count(const struct path_list *list)
{
	return json_object_size(list->set);
}

void
path_list_clear(struct path_list *list)
{
	json_decref(list->set);
	*list = (struct path_list){ 0 };
}
