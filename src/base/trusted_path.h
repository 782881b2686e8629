/* SPDX-License-Identifier: Apache-2.0 */
/*
 * trusted_path.h: checks that no user but root can change what a path refers to.
 *
 * A path is trusted if root owns every directory, symbolic link and file that resolving it passes through, and no other
 * user may write to them. A sticky directory such as /tmp may be passed through, because other users cannot replace
 * root's entries in it. Only root can change a trusted path, so it can be used by name after the check without a race.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

enum trust {
	TRUST_OK,
	TRUST_MISSING, /* the path does not exist (errno is ENOENT or ENOTDIR); its existing part is trusted */
	TRUST_REFUSED  /* another user can change it (errno is EPERM), or it cannot be examined */
};

/*
 * Checks path, which may be relative. Unless the result is TRUST_OK, why receives a phrase that names the offending
 * component and the remedy. A missing path below a sticky directory can be created by anyone after the check. Always
 * returns TRUST_OK in a process that is not root. Thread-safe; waits for the file system.
 */
enum trust trusted_path_check(const char *path, char *why, size_t why_size);
/*
 * Like trusted_path_check(), in a process of any user. That user may own components too, but no group may write to
 * them, not even that of root.
 */
enum trust trusted_path_check_own(const char *path, char *why, size_t why_size);
/*
 * Creates the missing directories of path with mode 0755, whatever the umask, and only below trusted ones. The target
 * of a symbolic link is not created. For root only. *created is set if the last component was created. Returns false
 * with a phrase in why.
 */
bool trusted_path_make(const char *path, bool *created, char *why, size_t why_size);
