/* SPDX-License-Identifier: Apache-2.0 */
/*
 * confine.c: asks the kernel where an open file is, and compares that with the permitted places.
 */
#include "config.h"

#include "files/confine.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/words.h"
#include "core/util/alloc.h"

#define FD_PATH_SIZE sizeof "/proc/self/fd/2147483647"

static const char *
format_fd_path(int fd, char path[FD_PATH_SIZE])
{
	snprintf(path, FD_PATH_SIZE, "/proc/self/fd/%d", fd);
	return path;
}

/* Returns the new absolute path of an open file, or "" if it has none, like a pipe. */
static char *
locate_file(int fd)
{
	char link[FD_PATH_SIZE], *real = xmalloc(PATH_MAX);
	const ssize_t len = readlink(format_fd_path(fd, link), real, PATH_MAX);

	real[len > 0 && len < PATH_MAX && real[0] == '/' ? len : 0] = '\0';
	return real;
}

/* Like confine_resolve(), for an open file. */
static char *
find_name(const json_t *roots, int fd)
{
	char *real = locate_file(fd);

	EACH_ITEM (item, roots) {
		const char *root = json_string_value(item);
		const size_t len = json_string_length(item);

		if (len && strncmp(real, root, len) == 0 && (real[len] == '/' || !real[len])) {
			const char *name = real + len + (real[len] == '/');

			return memmove(real, name, strlen(name) + 1);
		}
	}
	free(real);
	return NULL;
}

void
confine_add_root(json_t *roots, const char *path)
{
	const int fd = open(path, O_PATH | O_CLOEXEC);

	if (fd < 0)
		return;
	char *real = locate_file(fd), *name = find_name(roots, fd);
	if (!name && strlen(real) > 1)
		add_value(roots, json_string_nocheck(real));
	free(name);
	free(real);
	close(fd);
}

int
confine_open(const json_t *roots, const char *path, int flags)
{
	char link[FD_PATH_SIZE];

	if (!roots || contains_string(roots, "/"))
		return open(path, flags | O_CLOEXEC);
	/* O_PATH has no effect on the file, even if it is a device or a pipe. */
	const int found = open(path, O_PATH | O_CLOEXEC);
	if (found < 0)
		return -1;
	char *name = find_name(roots, found);
	const int fd = name ? open(format_fd_path(found, link), flags | O_CLOEXEC) : -1, error = name ? errno : EXDEV;
	free(name);
	close(found);
	errno = error;
	return fd;
}

char *
confine_resolve(const json_t *roots, const char *path)
{
	json_auto_t *current = json_array();

	if (!roots) {
		confine_add_root(current, ".");
		roots = current;
	}
	const int fd = open(path, O_PATH | O_CLOEXEC);
	const char *base = strrchr(path, '/') ? strrchr(path, '/') + 1 : path;
	struct stat broken_link;
	char *name = NULL;

	if (fd >= 0) {
		name = find_name(roots, fd);
		close(fd);
	} else if (errno == ENOENT && base[0] && !has_word(". ..", base) && lstat(path, &broken_link) != 0) {
		char *copy = xstrdup(path), *parent = confine_resolve(roots, dirname(copy));

		if (parent)
			name = xasprintf("%s%s%s", parent, parent[0] ? "/" : "", base);
		free(parent);
		free(copy);
	}
	return name;
}

/*
 * The file systems of Windows and macOS, which Linux can mount, have other names for ".git": they ignore the case,
 * final dots and spaces, the name of a stream after a colon, and invisible characters, and they have short names.
 */
static bool
is_git(const char *component)
{
	char plain[NAME_MAX + 1];
	size_t len = 0;

	for (; !strchr("/:", *component) && len < NAME_MAX; component++)
		if (strchr("\xe2\xef", *component) && strnlen(component, 3) == 3 && !memchr(component, '/', 3))
			component += 2; /* all invisible characters are among these */
		else
			plain[len++] = *component;
	while (len > 0 && strchr(". ", plain[len - 1]))
		len--;
	plain[len] = '\0';
	return strcasecmp(plain, ".git") == 0 || strcasecmp(plain, "git~1") == 0;
}

bool
confine_is_protected(const char *name, bool at_top)
{
	bool found = is_git(name) || (at_top && name[0] == '.');

	while (!found && (name = strchr(name, '/')))
		found = is_git(++name);
	return found;
}

bool
confine_is_trash(const char *path)
{
	for (const char *name = path; name; name = strchr(name, '/')) {
		name += name[0] == '/';
		if (strncasecmp(name, TRASH_NAME, strlen(TRASH_NAME)) != 0)
			continue;
		const char *end = name + strlen(TRASH_NAME);

		if (*end == '-')
			end += 1 + strspn(end + 1, "0123456789");
		if (*end == '/' || *end == '\0')
			return true;
	}
	return false;
}

bool
confine_is_in_trash(int fd)
{
	char *real = locate_file(fd);
	const bool found = confine_is_trash(real);

	free(real);
	return found;
}

bool
confine_has_room(int fd, uint64_t files, uint64_t bytes)
{
	struct statvfs disk;

	if (fstatvfs(fd, &disk) != 0 || disk.f_blocks == 0 || disk.f_frsize == 0)
		return true;
	/* Each file may take one block more than its size. */
	return bytes / disk.f_frsize + files <= disk.f_bavail && (disk.f_files == 0 || files <= disk.f_favail);
}
