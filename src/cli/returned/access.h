/* SPDX-License-Identifier: Apache-2.0 */
/*
 * access.h: gives a new file the access rights of the local file that it replaces or is a copy of.
 */
#pragma once

#include <stdbool.h>
#include <sys/stat.h>

/*
 * Gives the open file fd this mode, and the owner, the group and the ACL of the file name in the directory parent.
 * status describes that file. If the group or the ACL cannot be set, the group gets no permissions, so that no more
 * users can read the new file than the old one. Returns false with errno.
 */
bool access_inherit(int fd, mode_t mode, int parent, const char *name, const struct stat *status);
/* Like fchmod(), but does nothing if the file has this mode, because some NFS servers discard an ACL on every chmod. */
bool access_set_mode(int fd, mode_t mode);
