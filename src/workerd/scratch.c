/* SPDX-License-Identifier: Apache-2.0 */
/*
 * scratch.c: creates and removes the files and directories that tasks can write to; see scratch.h.
 */
#include "config.h"

#include "workerd/scratch.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/log.h"
#include "core/util/alloc.h"
#include "io/random.h"
#include "io/thread_call.h"

#define DEPTH_MAX 32 /* directories that are open at once during a removal */
#define THREAD_STACK (256 * 1024)

/* ---- files ---- */

bool
scratch_prepare_file(int scratch_fd, const char *name, uid_t uid)
{
	struct stat old;

	if (fstatat(scratch_fd, name, &old, AT_SYMLINK_NOFOLLOW) == 0) {
		if (old.st_mode == (S_IFREG | 0600) && old.st_size == 0 && old.st_nlink == 1 &&
		    old.st_uid == (uid == (uid_t)-1 ? geteuid() : uid))
			return true;
		unlinkat(scratch_fd, name, S_ISDIR(old.st_mode) ? AT_REMOVEDIR : 0);
	}
	const int fd = openat(scratch_fd, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (fd < 0)
		return false;
	const bool given = fchown(fd, uid, (gid_t)-1) == 0;
	close(fd);
	return given;
}

ssize_t
scratch_take_file(int scratch_fd, const char *name, char *buffer, size_t size)
{
	struct stat stat;

	/* Only a task that runs as the runner's user can remove or replace the file. */
	if (fstatat(scratch_fd, name, &stat, AT_SYMLINK_NOFOLLOW) != 0 || stat.st_size == 0)
		return 0;
	const int fd = openat(scratch_fd, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	const ssize_t len = fd >= 0 ? read(fd, buffer, size) : -1;
	const int error = errno;

	if (fd >= 0)
		close(fd);
	unlinkat(scratch_fd, name, 0);
	errno = error;
	return len;
}

/* ---- directories ---- */

bool
scratch_create_directory(int scratch_fd, const char *name, uid_t uid, gid_t gid)
{
	return mkdirat(scratch_fd, name, 0700) == 0 && fchownat(scratch_fd, name, uid, gid, AT_SYMLINK_NOFOLLOW) == 0;
}

/* Returns NULL if name is not a directory. Symbolic links are never followed, because a task may have planted them. */
static DIR *
open_directory(int parent, const char *name)
{
	const int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	DIR *directory = fd >= 0 ? fdopendir(fd) : NULL;

	if (fd >= 0 && !directory)
		close(fd);
	return directory;
}

/*
 * Removes an entry with everything below it, as far as possible. A subtree that is too deep is moved to the directory
 * top instead, where a later call finds it. Returns whether anything was removed or moved.
 */
static bool
remove_entry(int parent, const char *name, int top, int depth)
{
	char moved[16];
	bool progress = false;

	if (unlinkat(parent, name, 0) == 0 || unlinkat(parent, name, AT_REMOVEDIR) == 0)
		return true;
	/* Removing a mount point fails with EBUSY. Skip it, because its contents do not belong to the task. */
	if (errno != ENOTEMPTY && errno != EEXIST)
		return false;
	if (geteuid() != 0 && fchmodat(parent, name, 0700, 0) != 0)
		return false;
	if (depth == DEPTH_MAX) {
		random_word(moved, sizeof moved - 1);
		return renameat(parent, name, top, moved) == 0;
	}
	DIR *directory = open_directory(parent, name);
	if (!directory)
		return false;
	const int fd = dirfd(directory);
	for (const struct dirent *entry; (entry = readdir(directory));)
		if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
			progress |= remove_entry(fd, entry->d_name, depth == 0 ? fd : top, depth + 1);
	closedir(directory);
	return unlinkat(parent, name, AT_REMOVEDIR) == 0 || progress;
}

static void
remove_tree(int scratch_fd, const char *name)
{
	while (remove_entry(scratch_fd, name, -1, 0))
		continue;
	if (faccessat(scratch_fd, name, F_OK, AT_SYMLINK_NOFOLLOW) == 0)
		log_warning("runner: cannot remove scratch/%s from the state directory", name);
}

struct removal {
	int scratch_fd;
	char *name;
};

static void *
run_removal(void *context)
{
	struct removal *removal = context;

	remove_tree(removal->scratch_fd, removal->name);
	free(removal->name);
	free(removal);
	return NULL;
}

void
scratch_remove_directory(int scratch_fd, const char *name)
{
	struct removal *removal = xmalloc(sizeof *removal);

	*removal = (struct removal){ .scratch_fd = scratch_fd, .name = xstrdup(name) };
	if (!thread_start(run_removal, removal, THREAD_STACK))
		run_removal(removal);
}

void
scratch_remove_stale(int scratch_fd, const char *inc)
{
	DIR *directory = open_directory(scratch_fd, ".");

	if (!directory)
		return;
	/* Only remove names of the form "<incarnation>-...", and leave others, such as lost+found, alone. */
	for (const struct dirent *entry; (entry = readdir(directory));)
		if (strcspn(entry->d_name, "-") == strlen(inc) && strncmp(entry->d_name, inc, strlen(inc)) != 0)
			remove_tree(scratch_fd, entry->d_name);
	closedir(directory);
}
