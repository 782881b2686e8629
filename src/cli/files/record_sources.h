/* SPDX-License-Identifier: Apache-2.0 */
/*
 * record_sources.h: finds the local file from which an entry of a manifest was packed.
 *
 * The two paths differ for a file outside the current directory, and for one that a YAML file in another directory has
 * sent. The caller frees the paths that these functions return.
 */
#pragma once

#include "base/members.h"

/* Returns a local path as a record has it: normalized if it leads through the current directory, and else unchanged. */
char *record_normalize_path(const char *path);
/* Returns a new value for record_find_source(). files is the parameter of task.attach. */
json_t *record_index_sources(const json_t *files);
/*
 * Returns the local path for a path of the manifest, or NULL if the contents have come from memory. Sets *is_named to
 * whether an element of files names this very path.
 */
char *record_find_source(const json_t *index, const char *name, bool *is_named);
