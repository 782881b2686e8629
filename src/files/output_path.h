/* SPDX-License-Identifier: Apache-2.0 */
/*
 * output_path.h: compares the paths of output files.
 */
#pragma once

#include <stdbool.h>

/* Returns whether a path names a device or a descriptor. /dev/shm holds ordinary files. */
bool output_path_is_device(const char *path);
/* Returns whether a path has one of the placeholders, which are separated by spaces. "%%j" is not "%j". */
bool output_path_uses(const char *path, const char *placeholders);
/*
 * Returns a new string that is equal for the different spellings of a path. Symbolic links to directories are
 * resolved only below current, the client's working directory: other file systems may differ on the workers, or hang.
 * Nothing is looked up if current is NULL or "/", as in a daemon.
 */
char *output_path_canonical(const char *path, const char *current);
