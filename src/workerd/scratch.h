/* SPDX-License-Identifier: Apache-2.0 */
/*
 * scratch.h: the directory "scratch" in the state directory. It holds what running tasks can write to: their message
 * and result files, and their scratch directories. Tasks cannot list it or create entries in it. Each name starts with
 * the incarnation of the runner, so that the entries of earlier runners can be recognized.
 *
 * A task can move files into its scratch directory that its user may not delete. So the runner removes only the entries
 * of "scratch" itself, and leaves the contents of a directory to a transfer that runs as the task's user.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct arena;
struct confinement;
struct event_base;
struct scratch_removal;

/*
 * Returns a name for an entry, allocated in arena. It contains the owner's ids, so that different users never get the
 * same path: a user can mount a FUSE file system on a file that it owns.
 */
const char *scratch_name(struct arena *arena, const struct confinement *owner, uint64_t number, const char *suffix);

/* ---- functions that may block on the disk, and must not be called from the runner's loop ---- */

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
 * Removes the directory name if it is empty, and returns NULL. Otherwise returns a removal for scratch_start_removal().
 */
struct scratch_removal *scratch_remove_directory(int scratch_fd, const char *name);
/*
 * Removes the files and empty directories that earlier runners and failed removals have left. inc is the incarnation of
 * the current runner. Returns a removal of the other directories for scratch_start_removal(), or NULL.
 */
struct scratch_removal *scratch_remove_stale(int scratch_fd, const char *inc);

/* ---- the runner's loop ---- */

/*
 * Executes a removal in the background, and frees it. removal may be NULL. scratch_path must stay valid. confinement is
 * copied; for stale directories, its identity is replaced by the owner of each.
 */
void scratch_start_removal(struct scratch_removal *removal, struct event_base *base, const char *scratch_path,
    const struct confinement *confinement);
/* Returns whether a removal is in progress. It would stop if the runner exited. */
bool scratch_is_removing(void);
