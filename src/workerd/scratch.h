/* SPDX-License-Identifier: Apache-2.0 */
/*
 * scratch.h: the directory "scratch" in the state directory. It holds what running tasks can write to: their message
 * and result files, and their scratch directories. Tasks cannot list it or create entries in it. Each name starts with
 * the incarnation of the runner, so that the entries of earlier runners can be recognized.
 *
 * All functions may block on the disk, and must not be called from the runner's loop.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

/*
 * Makes sure that name is an empty file that only the user uid can use; (uid_t)-1 means the runner's user. The unused
 * file of an earlier task is kept, because creating one is a large part of the cost of a short task. Returns false on
 * failure.
 */
bool scratch_prepare_file(int scratch_fd, const char *name, uid_t uid);
/*
 * Reads at most size bytes of a file from scratch_prepare_file() into buffer, and removes the file unless it is empty.
 * Returns the number of bytes read, or -1 with errno.
 */
ssize_t scratch_take_file(int scratch_fd, const char *name, char *buffer, size_t size);

/* Creates a private directory for a task, owned by uid and gid (-1 = the runner's). Returns false with errno. */
bool scratch_create_directory(int scratch_fd, const char *name, uid_t uid, gid_t gid);
/*
 * Removes a directory from scratch_create_directory() with its contents. A separate thread does this, because a large
 * directory takes long.
 */
void scratch_remove_directory(int scratch_fd, const char *name);
/* Removes all entries left by earlier runners. inc is the incarnation (random id) of the current runner. */
void scratch_remove_stale(int scratch_fd, const char *inc);
