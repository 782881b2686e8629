/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cache.h: the directory in which the stager keeps what it has downloaded (feed.h). Tasks cannot enter it. The
 * modification time of a file is that of its last use. Any file may be removed at any time. The same limits apply
 * separately to the kept files of all queues (kept.h), for which the ctime is that of the last use.
 *
 * The functions block on the disk, and may run in any thread.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#define CACHE_DIRECTORY "cache"   /* in the state directory */
#define CACHE_KEPT_SUFFIX ".kept" /* of the directories of kept files, which are in "scratch" */
#define CACHE_SLACK_PART 8 /* trimming leaves this part of the limit free, for what is added until the next time */

/* Creates the cache beside the directory "scratch", for the user uid (-1 = ours). Returns false with errno. */
bool cache_create(int scratch_fd, uid_t uid);
/*
 * Removes the least recently used files until the cache is within limit_bytes. It may take half of the space that would
 * be free without it, after subtracting reserved_bytes. Returns the number of bytes removed.
 */
uint64_t cache_trim(int state_fd, uint64_t limit_bytes, uint64_t reserved_bytes);
/* Does the same for the kept files, except that those which a task has a link to stay. */
uint64_t cache_trim_kept(int scratch_fd, uint64_t limit_bytes, uint64_t reserved_bytes);
/* Records that kept files have been added, and returns whether that has happened since they were trimmed. */
void cache_note_kept(void);
bool cache_has_new_kept(void);
