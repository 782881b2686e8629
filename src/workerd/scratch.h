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
 * Reads at most size bytes of such a file, and removes it unless it is empty. Returns their number, or -1 with errno.
 */
ssize_t scratch_take_file(int scratch_fd, const char *name, char *buffer, size_t size);

/* Creates a private directory for a task. uid and gid may be -1. Returns false with errno. */
bool scratch_create_directory(int scratch_fd, const char *name, uid_t uid, gid_t gid);
/* Removes such a directory in a thread of its own, because a large one takes long. */
void scratch_remove_directory(int scratch_fd, const char *name);
/* Removes everything that runners other than the incarnation inc have left. */
void scratch_remove_stale(int scratch_fd, const char *inc);
