/* SPDX-License-Identifier: Apache-2.0 */
/*
 * confine.h: limits the local files that untrusted data, such as a YAML file or a download, can read and write.
 *
 * The readable places are an array of roots: the absolute paths, without symbolic links, of directories and files. The
 * root "/" permits everything. The functions may be called from any thread.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/members.h"

#define CONFINE_OUTSIDE "outside the current directory and those that the command line names"
#define CONFINE_HINT "if you trust the file, add --trust-file"
#define TRASH_NAME ".zkq-trash"       /* see cli/returned/trash.h; no manifest has a path in it */
#define PARTIAL_PREFIX ".zkq-partial" /* begins the name of a file that a download has not completed */

/* Appends the file that path leads to, unless it is missing or is "/", below which the whole machine would be. */
void confine_add_root(json_t *roots, const char *path);
/*
 * Like open() with O_CLOEXEC, for an existing file. Fails with EXDEV unless the file is a root or is below one. roots
 * may be NULL to permit everything. The check applies to the descriptor, so replacing a link meanwhile has no effect.
 */
int confine_open(const json_t *roots, const char *path, int flags);
/*
 * Returns the name, relative to the first root that contains it, of the file that path leads to or would create. The
 * caller frees it. Returns NULL if no root contains the file. NULL roots stand for the current directory.
 */
char *confine_resolve(const json_t *roots, const char *path);
/*
 * Returns whether writing the file with this normalized, relative name could make another program run commands: it is
 * or is in a ".git", or, with at_top, its first component is hidden.
 */
bool confine_is_protected(const char *name, bool at_top);
/* Returns whether a path has a component that is TRASH_NAME or TRASH_NAME-UID, in upper or lower case. */
bool confine_is_trash(const char *path);
/* Likewise for an open file, through whichever links it was opened. */
bool confine_is_in_trash(int fd);
/* Returns whether the file system of fd can take this many new files with this total size, or does not report that. */
bool confine_has_room(int fd, uint64_t files, uint64_t bytes);
