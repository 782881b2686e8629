/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sent_paths.h: the paths that the members of a stage are sent, for a comparison with patterns of returned files.
 *
 * The *owner* of a path is the index of the only member that gets it, or OWNER_ANY.
 */
#pragma once

#include "files/manifest.h"

#define OWNER_ANY (-1)
#define OWNER_NONE (-2)

/* Initialize it with zeros. The members are private. */
struct sent_paths {
	json_t *tops;    /* the owner of each sent path; what lies below one need not be listed */
	json_t *parents; /* the owner of all that is sent below each directory above those */
};

/* Adds a file, or a directory with all that is or will be in it. The path is copied, and need not be normalized. */
void sent_paths_add(struct sent_paths *sent, const char *path, int owner);
/* Adds the entries of a manifest that all members get, apart from their script, which is never replaced. */
void sent_paths_add_common(struct sent_paths *sent, const struct manifest *manifest);
/* Returns the owner of all the paths that a pattern of the field "return" may match, or OWNER_NONE. */
int sent_paths_find_owner(const struct sent_paths *sent, const char *pattern);
/* Returns whether such a pattern may cover the whole of a sent path, and also paths that may not be sent. */
bool sent_paths_are_exceeded(const struct sent_paths *sent, const char *pattern);
/* Frees the memory, and leaves an empty set. */
void sent_paths_clear(struct sent_paths *sent);
