/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reuse.h: in a transfer (transfer.h), lets the next member of a job use the files that the last one was given. A
 * record describes the files that all members get, as they were unpacked. After a task, the directory is compared with
 * it, and everything else is removed.
 *
 * A file is unchanged if its inode and ctime are, because no user can set the ctime. That requires a file system whose
 * clock has advanced before the task starts, and which also notices writes through mmap(2). Both are tested. Where the
 * second fails, as on tmpfs, the contents are compared too. The functions block, and work on the current directory.
 */
#pragma once

#include "files/manifest.h"

/*
 * Writes the record to the empty file fd, which is on the same file system. placed has the entries that have been
 * unpacked, and the deletions that have been received. Returns false if the directory cannot be reused.
 */
bool reuse_save(const struct manifest *placed, int fd);
/* Reads the recorded entries into an empty manifest, which the caller frees. Returns false if that fails. */
bool reuse_load(struct manifest *common, int fd);
/*
 * Removes whatever the record lacks, and restores the modes and times of the directories. Returns false if anything
 * else has changed. If this takes too long, SIGALRM ends the process.
 */
bool reuse_restore(int fd);
