/* SPDX-License-Identifier: Apache-2.0 */
/*
 * kept.h: in a transfer (transfer.h), provides sent files without copying them. Each queue and user has a directory of
 * kept files, which cache.h limits. A shared file (the field "share") is a read-only hard link to one of them. If the
 * file system has reflinks, any other large file is a reflink of one that no task is given.
 *
 * A kept file has the name of its checksum, mode and time, and is used only while it has that size, mode and time. It
 * is not synced, because the next run of the worker does not use it. The functions block, and work on the current
 * directory.
 */
#pragma once

#include "files/manifest.h"
#include "workerd/common/transfer_protocol.h"

#define ENTRY_SHARED (1U << 16) /* a flag of an entry that its text never has */

/* Makes the files within the NULL-terminated paths read-only, and sets their ENTRY_SHARED. */
void kept_mark_shared(struct manifest *manifest, char *const *paths);
/* Creates the file of an entry if it is in the directory kept_fd, which may be -1. */
enum kept_answer kept_provide(int kept_fd, const struct manifest_entry *entry);
/* Adds a file that has just been unpacked, if it is one to keep. Returns whether that has been done. */
bool kept_add(int kept_fd, const struct manifest_entry *entry);
