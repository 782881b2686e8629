/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cache.c: creates the cache of downloads, and limits its size; see cache.h.
 */
#include "config.h"

#include "workerd/cache.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "core/util/arena.h"
#include "core/util/array.h"
#include "io/directory.h"

#define BYTES_MAX (UINT64_C(64) << 30) /* holds a large data set, and leaves most of a large disk alone */
#define FILES_MAX 20000                /* keeps a scan short */
#define UNUSED_MAX_S (3 * 24 * 3600)   /* outlasts a weekend */

struct entry {
	const char *name;
	time_t used;
	uint64_t bytes;
};

bool
cache_create(int scratch_fd, uid_t uid)
{
	return (mkdirat(scratch_fd, "../" CACHE_DIRECTORY, 0700) == 0 || errno == EEXIST) &&
	    fchownat(scratch_fd, "../" CACHE_DIRECTORY, uid, (gid_t)-1, AT_SYMLINK_NOFOLLOW) == 0;
}

static int
compare_use(const void *left, const void *right)
{
	const struct entry *a = left, *b = right;

	return (a->used > b->used) - (a->used < b->used);
}

uint64_t
cache_trim(int state_fd, uint64_t reserved_bytes)
{
	DIR *directory = directory_list(state_fd, CACHE_DIRECTORY);
	struct directory_space space;
	struct arena names = { 0 };
	struct entry *entries = NULL;
	int count = 0, capacity = 0;
	uint64_t total = 0, removed = 0;

	if (!directory)
		return 0;
	for (const struct dirent *found; (found = readdir(directory));) {
		struct stat file;

		if (fstatat(dirfd(directory), found->d_name, &file, AT_SYMLINK_NOFOLLOW) != 0 || !S_ISREG(file.st_mode))
			continue;
		struct entry *entry = array_add(&entries, &count, &capacity, sizeof *entry);
		*entry = (struct entry){ arena_string(&names, found->d_name), file.st_mtime, (uint64_t)file.st_size };
		total += entry->bytes;
	}
	if (count > 0)
		qsort(entries, (size_t)count, sizeof *entries, compare_use);
	directory_space(dirfd(directory), &space);
	const uint64_t room = space.bytes + total, limit = MIN((room - MIN(room, reserved_bytes)) / 2, BYTES_MAX);
	for (int i = 0; i < count; i++) {
		if (total - removed <= limit && count - i <= FILES_MAX && entries[i].used > time(NULL) - UNUSED_MAX_S)
			break;
		if (unlinkat(dirfd(directory), entries[i].name, 0) == 0 || errno == ENOENT)
			removed += entries[i].bytes;
	}
	free(entries);
	arena_free(&names);
	closedir(directory);
	return removed;
}
