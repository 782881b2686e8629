/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cache.h: the directory in which the stager keeps what it has downloaded (feed.h). Tasks cannot enter it. The
 * modification time of a file is that of its last use. Any file may be removed at any time.
 *
 * The functions block on the disk, and may run in any thread.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#define CACHE_DIRECTORY "cache" /* in the state directory */

/* Creates the cache beside the directory "scratch", for the user uid (-1 = ours). Returns false with errno. */
bool cache_create(int scratch_fd, uid_t uid);
/*
 * Removes the least recently used files until the cache is within its limits. It may take half of the space that would
 * be free without it, after subtracting reserved_bytes. Returns the number of bytes removed.
 */
uint64_t cache_trim(int state_fd, uint64_t reserved_bytes);
