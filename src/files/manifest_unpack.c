/* SPDX-License-Identifier: Apache-2.0 */
/*
 * manifest_unpack.c: writes the files of a manifest. Every path is opened one component at a time, with O_NOFOLLOW.
 */
#include "config.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "files/manifest_internal.h"

#define DIRECTORY_FLAGS (O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)

/* Removes a file, or a directory with its contents. Returns false with errno. */
static bool
remove_tree(int parent, const char *name)
{
	if (unlinkat(parent, name, 0) == 0 || errno == ENOENT)
		return true;
	const int fd = errno == EISDIR ? openat(parent, name, O_RDONLY | DIRECTORY_FLAGS) : -1;
	DIR *directory = fd >= 0 ? fdopendir(fd) : NULL;

	if (!directory)
		return false;
	for (const struct dirent *child; (child = readdir(directory));)
		if (strcmp(child->d_name, ".") != 0 && strcmp(child->d_name, "..") != 0)
			remove_tree(fd, child->d_name);
	closedir(directory);
	return unlinkat(parent, name, AT_REMOVEDIR) == 0;
}

enum missing_directory {
	MISSING_FAILS,
	MISSING_IS_CREATED,
	MISSING_REPLACES, /* like MISSING_IS_CREATED, and also takes the place of a file or a link */
};

/* Returns -1 with errno. */
static NOT_INLINED int
open_directory(int parent, const char *name, enum missing_directory missing, mode_t mode)
{
	const int fd = openat(parent, name, O_PATH | DIRECTORY_FLAGS);
	struct stat file;

	if (fd >= 0 || (errno != ENOENT && errno != ENOTDIR))
		return fd;
	if (errno == ENOTDIR && missing != MISSING_REPLACES) {
		const bool is_link = fstatat(parent, name, &file, AT_SYMLINK_NOFOLLOW) == 0 && S_ISLNK(file.st_mode);

		errno = is_link ? ELOOP : ENOTDIR;
		return -1;
	}
	if (missing == MISSING_FAILS || (errno == ENOTDIR && unlinkat(parent, name, 0) != 0) ||
	    (mkdirat(parent, name, mode) != 0 && errno != EEXIST))
		return -1;
	return openat(parent, name, O_PATH | DIRECTORY_FLAGS);
}

/* Begins the walk along a path. O_NOFOLLOW does not stop "..". Returns -1 with errno. */
static NOT_INLINED int
open_top(int directory_fd, const char *path)
{
	if (!path_is_valid(path)) {
		errno = EINVAL;
		return -1;
	}
	return openat(directory_fd, ".", O_PATH | O_DIRECTORY | O_CLOEXEC);
}

static int
open_parent(int directory_fd, const char *path, enum missing_directory missing, const char **base)
{
	int fd = open_top(directory_fd, path);
	char name[PATH_MAX];

	for (const char *slash; fd >= 0 && (slash = strchr(path, '/')); path = slash + 1) {
		const int parent = fd;

		snprintf(name, sizeof name, "%.*s", (int)(slash - path), path);
		fd = open_directory(parent, name, missing, ACCESSPERMS);
		close(parent);
	}
	*base = path;
	return fd;
}

int
manifest_open_parent(int directory_fd, const char *path, bool create, const char **base)
{
	return open_parent(directory_fd, path, create ? MISSING_IS_CREATED : MISSING_FAILS, base);
}

/* Some file systems store neither times nor modes, so errors are ignored. */
static void
set_time(int parent, const char *base, const struct manifest_entry *entry)
{
	if (!(entry->flags & ENTRY_NO_TIME))
		utimensat(parent, base, (struct timespec[]){ { .tv_nsec = UTIME_OMIT }, entry->mtime },
		    AT_SYMLINK_NOFOLLOW);
}

/* Returns a descriptor of an empty file, 0 for a link, or -1 with errno. */
static NOT_INLINED int
create_leaf(int parent, const char *base, const struct manifest_entry *entry)
{
	for (bool removed = false;; removed = true) {
		const int fd = entry->type == ENTRY_LINK
		    ? symlinkat(entry->link, parent, base)
		    : openat(parent, base, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);

		if (fd >= 0 || errno != EEXIST || removed || !remove_tree(parent, base))
			return fd;
	}
}

/* Returns false with errno, unless the report has the error. */
static bool
place_entry(int parent, const char *base, struct manifest_entry *entry, const struct extent_source *source,
    struct manifest_report *report)
{
	const int fd = entry->type == ENTRY_DIRECTORY
	    ? open_directory(parent, base, MISSING_REPLACES, entry->mode | S_IRWXU)
	    : create_leaf(parent, base, entry);

	if (fd < 0)
		return false;
	if (entry->type == ENTRY_FILE && manifest_write_contents(entry, source, fd, report))
		fchmod(fd, entry->mode);
	if (entry->type != ENTRY_LINK && close(fd) != 0)
		return false;
	if (entry->type != ENTRY_DIRECTORY)
		set_time(parent, base, entry);
	return true;
}

/* Returns false with errno. */
static NOT_INLINED bool
delete_path(int directory_fd, const char *path)
{
	const char *base;
	const int parent = open_parent(directory_fd, path, MISSING_FAILS, &base);

	if (parent < 0)
		return errno == ENOENT || errno == ENOTDIR || errno == ELOOP;
	const bool removed = remove_tree(parent, base);
	close(parent);
	return removed;
}

static NOT_INLINED void
fail_writing(const char *path, struct manifest_report *report)
{
	manifest_fail(report, errno == ENAMETOOLONG ? MANIFEST_INVALID : MANIFEST_FAILED, "cannot write %.300s: %m",
	    path);
}

/* Returns the last component of path if it is in the same directory as the file previous, and otherwise NULL. */
static const char *
find_sibling_name(const char *path, const char *previous)
{
	const char *slash = strrchr(previous, '/');
	const size_t len = slash ? (size_t)(slash + 1 - previous) : 0;

	return strncmp(path, previous, len) == 0 && !strchr(path + len, '/') ? path + len : NULL;
}

bool
manifest_unpack(struct manifest *manifest, int directory_fd, const struct extent_source *source,
    struct manifest_report *report)
{
	int parent = -1; /* if it is open, the directory of the previous entry */

	EACH_ENTRY (entry, manifest) {
		if (!manifest_check_entry(entry, report))
			break;
		const char *base = parent >= 0 ? find_sibling_name(entry->path, entry[-1].path) : NULL;

		if (!base && parent >= 0) {
			close(parent);
			parent = -1;
		}
		if (entry->type == ENTRY_DELETED) {
			if (!delete_path(directory_fd, entry->path))
				fail_writing(entry->path, report);
			continue;
		}
		if (!base)
			parent = open_parent(directory_fd, entry->path, MISSING_REPLACES, &base);
		if (parent < 0 || !place_entry(parent, base, entry, source, report))
			fail_writing(entry->path, report);
	}
	if (parent >= 0)
		close(parent);
	return report->status == MANIFEST_OK;
}

/* The order is reversed, because a mode may deny the access to the directories below. */
void
manifest_finish_directories(const struct manifest *manifest, int directory_fd)
{
	for (size_t i = manifest->count; i-- > 0;) {
		const struct manifest_entry *entry = &manifest->entries[i];
		const char *base;
		struct stat created;

		if (entry->type != ENTRY_DIRECTORY)
			continue;
		const int parent = open_parent(directory_fd, entry->path, MISSING_FAILS, &base);
		if (parent < 0)
			continue;
		/* fchmodat() supports AT_SYMLINK_NOFOLLOW only since glibc 2.32. */
		const int fd = openat(parent, base, O_RDONLY | DIRECTORY_FLAGS);
		if (fd >= 0 && fstat(fd, &created) == 0) {
			set_time(parent, base, entry);
			fchmod(fd, (entry->mode & ACCESSPERMS) | (created.st_mode & S_ISGID));
		}
		if (fd >= 0)
			close(fd);
		close(parent);
	}
}
