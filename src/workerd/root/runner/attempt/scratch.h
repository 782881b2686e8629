/* SPDX-License-Identifier: Apache-2.0 */
/*
 * scratch.h: the directory "scratch" in the state directory. It holds what running tasks can write to: their message
 * and result files, and their scratch directories. Tasks cannot list it or create entries in it. Each name starts with
 * the incarnation of the runner, so that the entries of earlier runners can be recognized.
 *
 * A task can move files into its scratch directory that its user may not delete. So the runner removes only the entries
 * of "scratch" itself, and leaves the contents of a directory to a transfer that runs as the task's user.
 *
 * A directory that a transfer has restored (reuse.h) is a spare for one second, during which a task with the same key
 * can take it. A task that needs a new directory first evicts all spares but a few small ones, so there is about one
 * copy of the files for each running task.
 */
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/sha256.h"
#include "codec/path.h"
#include "core/util/arena.h"
#include "workerd/root/runner/attempt/confinement.h"

struct event_base;
struct left_directory;
struct timer;

/* The scratch directory of a task. It belongs to the runner's loop, except while a function below blocks on it. */
struct scratch_directory {
	char key[SHA256_TEXT_SIZE];  /* identifies the job and the files that all its members get; "" = never reused */
	bool is_reused;              /* an earlier task has left those files in it */
	bool is_recorded;            /* record_fd describes them */
	bool is_restored;            /* it has only those files again, so it can be a spare */
	bool has_single_file;        /* only one file has been unpacked into it */
	struct left_directory *left; /* it is to be kept (left_directories.h); in arena; NULL = no */
	uint64_t bytes;              /* of its files, as a transfer has reported them */
	int given_fd, record_fd;     /* files without names, for changes.h and reuse.h; -1 = none */

	/* Private: */
	int scratch_fd;
	char name[NAME_MAX + 1]; /* "" = it does not exist */
	char queue[QUEUE_NAME_MAX + 1];
	struct confinement confinement; /* in arena */
	struct arena arena;
	struct event_base *base;
	const char *scratch_path;
	struct timer *expiry;
	bool is_stale; /* such directories form a list, and are removed one at a time, as their owners */
	struct scratch_directory *next;
};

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

/* Creates a file without a name, which only the owner can open through /dev/fd. Returns false with errno. */
bool scratch_create_unnamed(int scratch_fd, const char *name, uid_t uid, gid_t gid, int *fd);

/*
 * Creates a directory for uid and gid (-1 = the runner's), or renames a reused one, so that no two tasks have the same
 * path. with_given requests given_fd. Returns false with errno.
 */
bool scratch_open_directory(struct scratch_directory *directory, int scratch_fd, const char *name, uid_t uid, gid_t gid,
    bool with_given);
/* Unless the directory has been restored, closes its files, and removes it if it is empty. */
void scratch_close_directory(struct scratch_directory *directory);
/*
 * Removes the files and empty directories that earlier runners and failed removals have left. inc is the incarnation of
 * the current runner. Returns a list of the other directories for scratch_release(), or NULL.
 */
struct scratch_directory *scratch_remove_stale(int scratch_fd, const char *inc);
/*
 * Moves the directory name below from_fd, which belongs to uid and gid, to where it is removed like those of
 * scratch_remove_stale(). Adds it to such a list, which may be empty. name has no "_", and is never used again.
 */
void scratch_discard(struct scratch_directory **list, int scratch_fd, int from_fd, const char *name, uid_t uid,
    gid_t gid);
/* Returns whether the removal of a directory of those lists has not ended. Does not block. */
bool scratch_is_removing(void);

/* ---- the runner's loop ---- */

/* Returns a spare with this key, queue and confinement, or else a directory that does not exist yet. */
struct scratch_directory *scratch_take_directory(const char *key, const char *queue,
    const struct confinement *confinement);
/*
 * Takes ownership of a closed directory, which may be NULL. It becomes a spare, or is removed in the background.
 * scratch_path must stay valid. limits is NULL, except for stale directories, which get them with their own users.
 */
void scratch_release(struct scratch_directory *directory, struct event_base *base, const char *scratch_path,
    const struct confinement *limits);
/* Removes the spares, and ends the idle helpers. Returns whether the runner should wait for that before it exits. */
bool scratch_wind_down(void);
