/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Gives a local file system some traits of an NFS version 4 mount. files/test_nfs.py preloads this library.
 *
 * The ACL of a file has another name, and every chmod discards it. The file with the inode $ZKQ_TEST_CACHED_INODE has
 * outdated attributes until it is opened, or until statx() asks the server. With $ZKQ_TEST_USER, the process seems to
 * have that user id, while its files get the real one.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#define POSIX_ACL "system.posix_acl_access"
#define NFS4_ACL "system.nfs4_acl"
#define REAL(function) ((__typeof__(&function))dlsym(RTLD_NEXT, #function))

static bool is_refreshed;

/* ---- ACLs and owners ---- */

/* For a POSIX ACL, returns a name that no file system supports. */
static const char *
translate(const char *attribute)
{
	if (strcmp(attribute, POSIX_ACL) == 0)
		return "unsupported.acl";
	return strcmp(attribute, NFS4_ACL) == 0 ? POSIX_ACL : attribute;
}

ssize_t
fgetxattr(int fd, const char *attribute, void *value, size_t size)
{
	return REAL(fgetxattr)(fd, translate(attribute), value, size);
}

int
fsetxattr(int fd, const char *attribute, const void *value, size_t size, int flags)
{
	return REAL(fsetxattr)(fd, translate(attribute), value, size, flags);
}

int
fremovexattr(int fd, const char *attribute)
{
	return REAL(fremovexattr)(fd, translate(attribute));
}

int
fchmod(int fd, mode_t mode)
{
	fremovexattr(fd, NFS4_ACL);
	return REAL(fchmod)(fd, mode);
}

uid_t
geteuid(void)
{
	const char *user = getenv("ZKQ_TEST_USER");

	return user ? (uid_t)atoi(user) : REAL(geteuid)();
}

/* ---- the cache of attributes ---- */

static bool
is_cached(const struct stat *file)
{
	const char *inode = getenv("ZKQ_TEST_CACHED_INODE");

	return !is_refreshed && inode && file->st_ino == strtoull(inode, NULL, 10);
}

static void
refresh(int parent, const char *name, int flags)
{
	const int saved = errno;
	struct stat file;

	if (REAL(fstatat)(parent, name, &file, flags) == 0 && is_cached(&file))
		is_refreshed = true;
	errno = saved;
}

int
fstatat(int parent, const char *name, struct stat *file, int flags)
{
	const int code = REAL(fstatat)(parent, name, file, flags);

	if (code == 0 && is_cached(file)) {
		file->st_size /= 2;
		file->st_mtime -= 600;
		file->st_ctime -= 600;
	}
	return code;
}

int
fstat(int fd, struct stat *file)
{
	return fstatat(fd, "", file, AT_EMPTY_PATH);
}

int
statx(int parent, const char *name, int flags, unsigned mask, struct statx *file)
{
	if (flags & AT_STATX_FORCE_SYNC)
		refresh(parent, name, flags & (AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW));
	return REAL(statx)(parent, name, flags, mask, file);
}

int
open(const char *path, int flags, ...)
{
	va_list arguments;

	va_start(arguments, flags);
	const int mode = (flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(arguments, int) : 0;
	va_end(arguments);
	const int fd = REAL(open)(path, flags, mode);

	if (fd >= 0 && !(flags & O_PATH))
		refresh(fd, "", AT_EMPTY_PATH);
	return fd;
}
