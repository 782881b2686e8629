/* SPDX-License-Identifier: Apache-2.0 */
/*
 * snapshot.h: finds out whether the user has changed a local file while a task ran. Paths are normalized, and relative
 * to the current directory.
 */
#pragma once

#include <sys/stat.h>

#include "files/manifest.h"

/* Gets each file. name is its name in the directory parent. Returns whether to visit the contents of a directory. */
typedef bool visit_fn(void *context, int parent, const char *name, const char *path, const struct stat *file);

/* Visits a file, and what is below it. No link is followed. Files that cannot be read are left out. */
void walk_file(int parent, const char *name, const char *path, visit_fn *visit, void *context);
/* Like walk_file(), for all that a pattern of --return covers. A link that the pattern itself names is followed. */
void walk_pattern(const char *pattern, visit_fn *visit, void *context);
/* Like walk_file(), for the inputs (cli/files/local_inputs.h) without their excluded files and without a trash. */
void walk_inputs(visit_fn *visit, void *context);
/* Returns the directory above the first wildcard, or else the pattern itself. The caller frees it. */
char *cut_at_wildcard(const char *pattern);
/* Returns whether two results of lstat() show the same version of a file, as far as its metadata can. */
bool is_same_version(const struct stat *file, const struct stat *other);
/* Returns whether a file was changed so recently that another change might leave its times as they are. */
bool is_racy(const struct stat *file);

/* Records the files that a pattern covers, unless they are recorded already. Call this before the submission. */
void snapshot_add(const char *pattern);
/* Records that this process has written or, if file is NULL, deleted a path. */
void snapshot_update(const char *path, const struct stat *file);
/* Records that the user has changed or removed a path since the submission. */
void snapshot_record_edit(const char *path);
/* Returns whether a path is as it was recorded. file is not used if local has the type ENTRY_DELETED. */
bool snapshot_matches(const char *path, const struct stat *file, const struct manifest_entry *local);
