/* SPDX-License-Identifier: Apache-2.0 */
/*
 * access.c: copies the access rights of a local file to the file that replaces it.
 */
#include "config.h"

#include "cli/returned/access.h"

#include <fcntl.h>
#include <linux/limits.h>
#include <sys/xattr.h>

#include "cli/returned/descriptor.h"
#include "files/manifest.h"

/* The extended attributes that hold an ACL. A file system supports at most one of them. */
#define POSIX_ACL "system.posix_acl_access"
#define NFS4_ACL "system.nfs4_acl"

/* Returns whether both files then have the same ACL of this kind, or none. */
static bool
copy_acl(int from, int to, const char *attribute)
{
	char acl[XATTR_SIZE_MAX];
	const ssize_t len = fgetxattr(from, attribute, acl, sizeof acl);

	if (len > 0)
		return fsetxattr(to, attribute, acl, (size_t)len, 0) == 0;
	if (len < 0 && errno != ENODATA)
		return errno == ENOTSUP;
	/* The new file may have inherited an ACL from its directory. */
	if (fgetxattr(to, attribute, NULL, 0) < 0 && errno == ENODATA)
		return true;
	return fremovexattr(to, attribute) == 0;
}

bool
access_set_mode(int fd, mode_t mode)
{
	struct stat file;

	if (stat_uncached(fd, "", &file, AT_EMPTY_PATH) == 0 && (file.st_mode & ALLPERMS) == mode)
		return true;
	return fchmod(fd, mode) == 0;
}

bool
access_inherit(int fd, mode_t mode, int parent, const char *name, const struct stat *status)
{
	/* The group comes first, because the ACL grants permissions to it. */
	const bool has_group =
	    fchown(fd, status->st_uid, status->st_gid) == 0 || fchown(fd, (uid_t)-1, status->st_gid) == 0;
	const int old = openat(parent, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	const bool has_acl = copy_acl(old, fd, POSIX_ACL) && copy_acl(old, fd, NFS4_ACL);

	close_if_open(old);
	if (!has_group || !has_acl)
		mode &= ~S_IRWXG;
	/* Some file systems store no modes. */
	return access_set_mode(fd, mode) || errno == EPERM || errno == ENOTSUP;
}
