/* SPDX-License-Identifier: Apache-2.0 */
/*
 * directory.c: helpers for private directories and small state files.
 */
#include "config.h"

#include "io/directory.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/fs.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "io/random.h"

#define REMOVAL_DEPTH_MAX 32 /* directories that are open at once during a removal */
#define INODES_MIN 10        /* fewer free inodes count as a full disk; the output of one task needs five */

int
directory_open(const char *path)
{
	char part[PATH_MAX];
	size_t len = strlen(path);

	if (len == 0 || len >= sizeof part) {
		errno = ENAMETOOLONG;
		return -1;
	}
	memcpy(part, path, len + 1);
	for (size_t i = 1; i <= len; i++) {
		if (part[i] != '/' && part[i] != '\0')
			continue;
		part[i] = '\0';
		if (mkdir(part, 0700) != 0 && errno != EEXIST && errno != EISDIR)
			return -1;
		if (i < len)
			part[i] = '/';
	}
	return open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

int
directory_open_below(int fd, const char *name)
{
	if (name[0] == '.' || strchr(name, '/')) {
		errno = EINVAL;
		return -1;
	}
	if (mkdirat(fd, name, 0700) != 0 && errno != EEXIST)
		return -1;
	return openat(fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
}

bool
directory_can_access(int fd, const char *name, int mode)
{
	/* glibc's faccessat() tries faccessat2(2) first, and fails if a seccomp filter refuses that with EPERM. */
	return syscall(SYS_faccessat, fd, name, mode) == 0;
}

int
directory_set_owner(int fd, const struct owner *owner)
{
	return !owner || (fchown(fd, owner->uid, owner->gid) == 0 && fchmod(fd, 0640) == 0) ? 0 : -1;
}

int
directory_open_for_owner(int fd, const char *name, const struct owner *owner)
{
	int subdirectory = directory_open_below(fd, name);

	/*
	 * In a container the group may be unmapped, so that fchown() fails. The group then cannot list the directory.
	 */
	if (subdirectory >= 0 && owner)
		fchmod(subdirectory, fchown(subdirectory, geteuid(), owner->gid) == 0 ? 0751 : 0711);
	return subdirectory;
}

int
directory_open_file(int fd, const char *subdirectory, const char *name)
{
	int parent = openat(fd, subdirectory, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

	if (parent < 0)
		return -1;
	/* Use O_NONBLOCK, because a task may have replaced the file with a FIFO, whose open would block. */
	int file = openat(parent, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC), error = errno;
	close(parent);
	errno = error;
	return file;
}

int
directory_lock(int fd, int *holder)
{
	struct flock lock = { .l_type = F_WRLCK, .l_whence = SEEK_SET };
	int file = openat(fd, "lock", O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);

	if (file < 0)
		return -1;
	/* Keep the descriptor open until the process exits: closing it would release the lock. */
	if (fcntl(file, F_SETLK, &lock) == 0)
		return 0;
	int error = errno;
	*holder = 0;
	if ((error == EAGAIN || error == EACCES) && fcntl(file, F_GETLK, &lock) == 0)
		*holder = lock.l_type == F_UNLCK ? 0 : lock.l_pid;
	close(file);
	errno = error;
	return error == EAGAIN || error == EACCES ? 1 : -1;
}

void
directory_space(int fd, struct directory_space *space)
{
	struct statvfs disk;

	memset(space, 0, sizeof *space);
	if (fstatvfs(fd, &disk) != 0)
		return;
	space->bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
	space->bytes_total = (uint64_t)disk.f_blocks * disk.f_frsize;
	space->inodes = disk.f_favail;
	space->inodes_total = disk.f_files;
	if (space->bytes == 0 || (space->inodes_total > 0 && space->inodes < INODES_MIN))
		space->bytes = 1;
}

bool
directory_clone_file(int from, int to)
{
	return ioctl(to, FICLONE, from) == 0;
}

bool
directory_can_clone(int fd)
{
	static atomic_int answer; /* 0 = unknown */
	const int file = answer ? -1 : openat(fd, ".", O_RDWR | O_TMPFILE | O_CLOEXEC, 0600);

	if (file >= 0) {
		answer = directory_clone_file(file, file) ? 1 : -1;
		close(file);
	}
	return answer > 0;
}

static int
read_to_end(int fd, char *buffer, size_t size)
{
	size_t len = 0;
	ssize_t got;

	while (len < size - 1 && (got = read(fd, buffer + len, size - 1 - len)) != 0) {
		if (got < 0) {
			if (errno == EINTR)
				continue;
			return -1;
		}
		len += (size_t)got;
	}
	buffer[len] = '\0';
	return (int)len;
}

int
directory_read(int fd, const char *name, char *buffer, size_t size)
{
	int file = openat(fd, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);

	if (file < 0)
		return -1;
	int len = read_to_end(file, buffer, size), error = errno;
	close(file);
	errno = error;
	return len;
}

static int
write_all(int fd, const char *text, size_t len)
{
	while (len > 0) {
		ssize_t wrote = write(fd, text, len);

		if (wrote < 0 && errno == EINTR)
			continue;
		if (wrote <= 0) {
			errno = wrote < 0 ? errno : EIO;
			return -1;
		}
		text += wrote;
		len -= (size_t)wrote;
	}
	return 0;
}

int
directory_write(int fd, const char *name, const char *text)
{
	char temporary[NAME_MAX];

	snprintf(temporary, sizeof temporary, "%s.new", name);
	int file = openat(fd, temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
	if (file < 0)
		return -1;
	/* No fsync is needed: these files describe state that does not survive a machine crash either. */
	int done = write_all(file, text, strlen(text)), error = errno;
	/* Some file systems report a full disk only on close(). */
	if (close(file) != 0 && errno != EINTR && done == 0) {
		done = -1;
		error = errno;
	}
	if (done == 0)
		return renameat(fd, temporary, fd, name);
	unlinkat(fd, temporary, 0);
	errno = error;
	return -1;
}

DIR *
directory_list(int parent, const char *name)
{
	const int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	DIR *directory = fd >= 0 ? fdopendir(fd) : NULL;

	if (fd >= 0 && !directory)
		close(fd);
	return directory;
}

/* One pass of directory_remove_contents(). */
struct removal_pass {
	int top;       /* the directory that is being emptied */
	bool progress; /* an entry was removed or moved */
	bool complete; /* no entry was left */
};

/* A subtree that is too deep is moved to the top directory, where the next pass finds it. */
static void
remove_contents(struct removal_pass *pass, int parent, const char *name, int depth)
{
	char moved[16];

	/* This fails for the directory of another user, which may be writable all the same. */
	if (geteuid() != 0)
		(void)!fchmodat(parent, name, 0700, 0);
	if (depth == REMOVAL_DEPTH_MAX) {
		random_word(moved, sizeof moved - 1);
		pass->progress |= renameat(parent, name, pass->top, moved) == 0;
		return;
	}
	DIR *directory = directory_list(parent, name);
	if (!directory) {
		pass->complete = false;
		return;
	}
	const int fd = dirfd(directory);
	if (depth == 0)
		pass->top = fd;
	for (const struct dirent *entry; (entry = readdir(directory));) {
		if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0)
			continue;
		bool removed = unlinkat(fd, entry->d_name, 0) == 0 || unlinkat(fd, entry->d_name, AT_REMOVEDIR) == 0;
		/* A mount point fails with EBUSY instead, and is skipped. */
		if (!removed && (errno == ENOTEMPTY || errno == EEXIST)) {
			remove_contents(pass, fd, entry->d_name, depth + 1);
			removed = unlinkat(fd, entry->d_name, AT_REMOVEDIR) == 0;
		}
		pass->progress |= removed;
		pass->complete &= removed;
	}
	closedir(directory);
}

bool
directory_remove_contents(const char *path)
{
	struct removal_pass pass;

	do {
		pass = (struct removal_pass){ .complete = true };
		remove_contents(&pass, AT_FDCWD, path, 0);
	} while (pass.progress);
	return pass.complete;
}
