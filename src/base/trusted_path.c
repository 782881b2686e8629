/* SPDX-License-Identifier: Apache-2.0 */
/*
 * trusted_path.c: resolves a path component by component, checking owners and permissions.
 */
#include "config.h"

#include "base/trusted_path.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#define LINKS_MAX 40 /* symbolic links per path; the same limit as in the kernel */

struct walk {
	char resolved[PATH_MAX]; /* the checked prefix, free of symbolic links; "" is the root directory */
	char rest[PATH_MAX];     /* the components that remain */
	uid_t system_owner;      /* owner of "/"; in a user namespace, the real root appears as another user */
	int links;
	bool in_link;      /* the current component comes from the target of a symbolic link */
	size_t after_link; /* if in_link: length of the tail of rest that follows the link's target */
	bool make, created;
	bool own; /* apply the rules of trusted_path_check_own() */
	char *why;
	size_t why_size;
};

static enum trust
fail_with_errno(const struct walk *walk, const char *path)
{
	int error = errno;

	snprintf(walk->why, walk->why_size, "%s: %s", path, strerror(error));
	errno = error;
	return error == ENOENT || error == ENOTDIR ? TRUST_MISSING : TRUST_REFUSED;
}

/*
 * Returns true if a user other than root may write to the file. With a POSIX ACL, the group write bit covers all users
 * and groups that the ACL names, so it counts even if the group is root's.
 */
static bool
is_writable_by_others(const char *path, const struct stat *stat)
{
	if (S_ISLNK(stat->st_mode))
		return false;
	if (stat->st_mode & S_IWOTH)
		return true;
	return stat->st_mode & S_IWGRP &&
	    (stat->st_gid != 0 || lgetxattr(path, "system.posix_acl_access", NULL, 0) > 0);
}

static enum trust
check_own_entry(const struct walk *walk, const char *path, const struct stat *stat, bool passed_safely)
{
	if (stat->st_uid != 0 && stat->st_uid != walk->system_owner && stat->st_uid != geteuid())
		snprintf(walk->why, walk->why_size, "%s belongs to another user; make root its owner", path);
	else if (!S_ISLNK(stat->st_mode) && stat->st_mode & (S_IWGRP | S_IWOTH) && !passed_safely)
		snprintf(walk->why, walk->why_size, "%s is writable by other users; run chmod go-w on it", path);
	else
		return TRUST_OK;
	errno = EPERM;
	return TRUST_REFUSED;
}

static enum trust
check_entry(const struct walk *walk, const char *path, const struct stat *stat, bool last)
{
	const bool passed_safely = !last && S_ISDIR(stat->st_mode) && stat->st_mode & S_ISVTX;

	if (walk->own)
		return check_own_entry(walk, path, stat, passed_safely);
	if (stat->st_uid != 0 && stat->st_uid != walk->system_owner) {
		snprintf(walk->why, walk->why_size,
		    "%s belongs to user %u, and this program runs as root; use a path that only root can change", path,
		    (unsigned)stat->st_uid);
		errno = EPERM;
		return TRUST_REFUSED;
	}
	if (is_writable_by_others(path, stat) && !passed_safely) {
		snprintf(walk->why, walk->why_size,
		    "%s is writable by other users, and this program runs as root; use another path, or chmod go-w "
		    "(for a Kubernetes emptyDir, in an init container)",
		    path);
		errno = EPERM;
		return TRUST_REFUSED;
	}
	return TRUST_OK;
}

static void
drop_last_component(char *path)
{
	char *slash = strrchr(path, '/');

	if (slash)
		*slash = '\0';
}

/* Replaces the link at the end of walk->resolved with its target. */
static enum trust
follow_link(struct walk *walk)
{
	char target[PATH_MAX];
	const ssize_t len = readlink(walk->resolved, target, sizeof target);
	const size_t rest_len = strlen(walk->rest);

	if (len < 0)
		return fail_with_errno(walk, walk->resolved);
	if (++walk->links > LINKS_MAX || (size_t)len + rest_len >= sizeof walk->rest) {
		errno = walk->links > LINKS_MAX ? ELOOP : ENAMETOOLONG;
		return fail_with_errno(walk, walk->resolved);
	}
	if (!walk->in_link)
		walk->after_link = rest_len;
	walk->in_link = true;
	memmove(walk->rest + len, walk->rest, rest_len + 1);
	memcpy(walk->rest, target, (size_t)len);
	if (target[0] == '/')
		walk->resolved[0] = '\0';
	else
		drop_last_component(walk->resolved);
	return TRUST_OK;
}

/* Moves the next component from walk->rest to walk->resolved. Returns false with errno if it does not fit. */
static bool
advance(struct walk *walk)
{
	const char *name = walk->rest + strspn(walk->rest, "/");
	const size_t len = strcspn(name, "/"), used = strlen(walk->resolved);

	if (used + len + 2 > sizeof walk->resolved) {
		errno = ENAMETOOLONG;
		return false;
	}
	if (len == 2 && name[0] == '.' && name[1] == '.') {
		drop_last_component(walk->resolved);
	} else if (len > 1 || (len == 1 && name[0] != '.')) {
		walk->resolved[used] = '/';
		memcpy(walk->resolved + used + 1, name, len);
		walk->resolved[used + 1 + len] = '\0';
	}
	memmove(walk->rest, name + len, strlen(name + len) + 1);
	walk->in_link = walk->in_link && strlen(walk->rest) >= walk->after_link;
	return true;
}

static bool
is_at_end(const struct walk *walk)
{
	return walk->rest[strspn(walk->rest, "/")] == '\0';
}

static enum trust
check_component(struct walk *walk)
{
	const char *path = walk->resolved[0] ? walk->resolved : "/";
	struct stat stat;

	walk->created = false;
	/* Never create the target of a link: a dangling link often means that a disk is not mounted. */
	if (walk->make && !walk->in_link && lstat(path, &stat) != 0 && errno == ENOENT) {
		walk->created = mkdir(path, 0700) == 0;
		if (walk->created ? chmod(path, 0755) != 0 : errno != EEXIST)
			return fail_with_errno(walk, path);
	}
	if (lstat(path, &stat) != 0)
		return fail_with_errno(walk, path);
	const enum trust trust = check_entry(walk, path, &stat, is_at_end(walk));
	return trust == TRUST_OK && S_ISLNK(stat.st_mode) ? follow_link(walk) : trust;
}

static enum trust
walk_path(struct walk *walk, const char *path)
{
	char cwd[PATH_MAX] = "";
	struct stat top;

	if (lstat("/", &top) != 0 || (path[0] != '/' && !getcwd(cwd, sizeof cwd)))
		return fail_with_errno(walk, path);
	if ((size_t)snprintf(walk->rest, sizeof walk->rest, "%s/%s", cwd, path) >= sizeof walk->rest) {
		errno = ENAMETOOLONG;
		return fail_with_errno(walk, path);
	}
	walk->system_owner = top.st_uid;
	enum trust trust = check_entry(walk, "/", &top, is_at_end(walk));
	while (trust == TRUST_OK && !is_at_end(walk))
		trust = advance(walk) ? check_component(walk) : fail_with_errno(walk, path);
	return trust;
}

enum trust
trusted_path_check(const char *path, char *why, size_t why_size)
{
	struct walk walk = { .why = why, .why_size = why_size };

	return geteuid() == 0 ? walk_path(&walk, path) : TRUST_OK;
}

enum trust
trusted_path_check_own(const char *path, char *why, size_t why_size)
{
	struct walk walk = { .own = true, .why = why, .why_size = why_size };

	return walk_path(&walk, path);
}

bool
trusted_path_make(const char *path, bool *created, char *why, size_t why_size)
{
	struct walk walk = { .make = true, .why = why, .why_size = why_size };
	const bool trusted = walk_path(&walk, path) == TRUST_OK;

	*created = walk.created;
	return trusted;
}
