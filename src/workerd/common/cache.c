/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cache.c: creates the cache of downloads, and limits its size; see cache.h.
 */
#include "config.h"

#include "workerd/common/cache.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "core/util/arena.h"
#include "core/util/array.h"
#include "io/directory.h"

#define FILES_MAX 20000              /* keeps a scan short */
#define UNUSED_MAX_S (3 * 24 * 3600) /* outlasts a weekend */

struct entry {
	const char *name;
	time_t used;
	uint64_t bytes;
};

struct listing {
	struct arena names;
	struct entry *entries; /* those that may be removed */
	int count, capacity;
	uint64_t total;
};

static atomic_bool has_new_kept;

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

static void
list_files(struct listing *listing, int parent, const char *name, bool are_kept)
{
	DIR *directory = directory_list(parent, name);

	if (!directory)
		return;
	for (const struct dirent *found; (found = readdir(directory));) {
		struct stat file;

		if (fstatat(dirfd(directory), found->d_name, &file, AT_SYMLINK_NOFOLLOW) != 0 || !S_ISREG(file.st_mode))
			continue;
		listing->total += (uint64_t)file.st_size;
		if (are_kept && file.st_nlink > 1)
			continue;
		struct entry *entry = array_add(&listing->entries, &listing->count, &listing->capacity, sizeof *entry);
		*entry = (struct entry){ arena_printf(&listing->names, "%s/%s", name, found->d_name),
			are_kept ? file.st_ctime : file.st_mtime, (uint64_t)file.st_size };
	}
	closedir(directory);
}

/* Frees the listing. */
static uint64_t
remove_oldest(struct listing *listing, int parent, uint64_t limit_bytes, uint64_t reserved_bytes)
{
	struct directory_space space;
	uint64_t removed = 0;

	if (listing->count > 0)
		qsort(listing->entries, (size_t)listing->count, sizeof *listing->entries, compare_use);
	directory_space(parent, &space);
	const uint64_t room = space.bytes + listing->total;
	const uint64_t limit =
	    MIN((room - MIN(room, reserved_bytes)) / 2, limit_bytes - limit_bytes / CACHE_SLACK_PART);
	for (int i = 0; i < listing->count; i++) {
		const struct entry *entry = &listing->entries[i];

		if (listing->total - removed <= limit && listing->count - i <= FILES_MAX &&
		    entry->used > time(NULL) - UNUSED_MAX_S)
			break;
		if (unlinkat(parent, entry->name, 0) == 0 || errno == ENOENT)
			removed += entry->bytes;
	}
	free(listing->entries);
	arena_free(&listing->names);
	return removed;
}

uint64_t
cache_trim(int state_fd, uint64_t limit_bytes, uint64_t reserved_bytes)
{
	const int fd = openat(state_fd, CACHE_DIRECTORY, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	struct listing listing = { 0 };

	if (fd < 0)
		return 0;
	list_files(&listing, fd, ".", false);
	const uint64_t removed = remove_oldest(&listing, fd, limit_bytes, reserved_bytes);
	close(fd);
	return removed;
}

/* Only the runner can rename the directories, and their owners may remove every file in them, so root can do it too. */
uint64_t
cache_trim_kept(int scratch_fd, uint64_t limit_bytes, uint64_t reserved_bytes)
{
	DIR *scratch = directory_list(scratch_fd, ".");
	struct listing listing = { 0 };

	has_new_kept = false;
	if (!scratch)
		return 0;
	for (const struct dirent *found; (found = readdir(scratch));) {
		const char *suffix = strrchr(found->d_name, '.');

		if (suffix && strcmp(suffix, CACHE_KEPT_SUFFIX) == 0)
			list_files(&listing, scratch_fd, found->d_name, true);
	}
	closedir(scratch);
	return remove_oldest(&listing, scratch_fd, limit_bytes, reserved_bytes);
}

void
cache_note_kept(void)
{
	has_new_kept = true;
}

bool
cache_has_new_kept(void)
{
	return has_new_kept;
}
