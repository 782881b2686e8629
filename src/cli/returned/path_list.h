/* SPDX-License-Identifier: Apache-2.0 */
/*
 * path_list.h: sets of paths, and the lists of them that one message names.
 */
#pragma once

#include "base/members.h"

#define PATHS_SHOWN 10          /* in the messages of one kind */
#define PATH_LIST_TEXT_SIZE 512 /* a few lines */

/* Initialize it with zeros. */
struct path_list {
	json_t *set;                    /* private */
	char text[PATH_LIST_TEXT_SIZE]; /* the first paths, separated by commas */
};

/* Adds a path, which may be any bytes, to the keys of an object. Creates the object if *set is NULL. */
void path_set_add(json_t **set, const char *path);

/* Adds a path, which may be any bytes, unless the list has it already. */
void path_list_add(struct path_list *list, const char *path);
size_t path_list_count(const struct path_list *list);
/* Frees the memory of the list, which is then empty. */
void path_list_clear(struct path_list *list);
