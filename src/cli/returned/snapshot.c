/* SPDX-License-Identifier: Apache-2.0 */
/*
 * snapshot.c: records the inode and the ctime of files, because earlier results may be too large to read at each
 * submission. Like git, it also records the contents of a file whose ctime is too recent to be conclusive.
 */
#include "config.h"

#include "cli/returned/snapshot.h"

#include <dirent.h>
#include <fcntl.h>
#include <glob.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uthash.h>

#include "base/timestamp.h"
#include "cli/common/cli.h"
#include "cli/files/local_inputs.h"
#include "core/util/alloc.h"
#include "files/confine.h"

#define RACY_S 2 /* the coarsest times, those of FAT */
/* Each wildcard costs a listing. After so many, which members have made from {}, whole directories are recorded. */
#define WILDCARDS_MAX 100

struct record {
	UT_hash_handle hh;
	struct stat file;
	char checksum[MANIFEST_SHA256_SIZE]; /* "" unless it was racy */
	char path[];
};

static struct record *records;
static json_t *patterns; /* the set of those that were recorded */
static int wildcards;

/* ---- walking ---- */

static void
walk_directory(int parent, const char *name, int flags, const char *path, visit_fn *visit, void *context)
{
	const int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | flags);

	if (fd < 0)
		return;
	DIR *directory = xcheck(fdopendir(fd));

	for (struct dirent *item = readdir(directory); item; item = readdir(directory)) {
		if (strcmp(item->d_name, ".") == 0 || strcmp(item->d_name, "..") == 0)
			continue;
		char *below = xasprintf("%s%s%s", path, *path ? "/" : "", item->d_name);

		walk_file(fd, item->d_name, below, visit, context);
		free(below);
	}
	closedir(directory);
}

void
walk_file(int parent, const char *name, const char *path, visit_fn *visit, void *context)
{
	struct stat file;

	if (fstatat(parent, name, &file, AT_SYMLINK_NOFOLLOW) == 0 && visit(context, parent, name, path, &file) &&
	    S_ISDIR(file.st_mode))
		walk_directory(parent, name, O_NOFOLLOW, path, visit, context);
}

static void
walk_path(const char *path, bool follow, visit_fn *visit, void *context)
{
	const char *slash = strrchr(path, '/');
	const char *name = slash ? slash + 1 : path;
	char *directory = slash ? xstrndup(path, (size_t)(slash - path)) : xstrdup(".");
	const int parent = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
	struct stat file;

	if (!*path ||
	    (fstatat(parent, name, &file, AT_SYMLINK_NOFOLLOW) == 0 && visit(context, parent, name, path, &file)))
		walk_directory(parent, *path ? name : ".", follow ? 0 : O_NOFOLLOW, path, visit, context);
	if (parent >= 0)
		close(parent);
	free(directory);
}

void
walk_pattern(const char *pattern, visit_fn *visit, void *context)
{
	if (!path_is_below(pattern))
		return;
	char *plain = path_normalize(pattern);
	glob_t found = { 0 };

	walk_path(plain, true, visit, context);
	if (strpbrk(plain, "*?[\\") && glob(plain, 0, NULL, &found) == 0) {
		for (size_t i = 0; i < found.gl_pathc; i++) {
			const char *path = found.gl_pathv[i];
			const char *slash = strrchr(path, '/');

			/* The pattern ".*" also matches "." and "..". */
			if (path_is_below(path) && strcmp(slash ? slash + 1 : path, ".") != 0)
				walk_path(path, false, visit, context);
		}
	}
	globfree(&found);
	free(plain);
}

struct input_walk {
	visit_fn *visit;
	void *context;
};

static bool
visit_input(void *context, int parent, const char *name, const char *path, const struct stat *file)
{
	const struct input_walk *walk = context;

	if (parent != AT_FDCWD && (confine_is_trash(name) || !local_inputs_contain(path)))
		return false;
	return walk->visit(walk->context, parent, name, path, file);
}

static void
walk_input(void *walk, const char *path)
{
	walk_file(AT_FDCWD, path[0] ? path : ".", path, visit_input, walk);
}

void
walk_inputs(visit_fn *visit, void *context)
{
	local_inputs_each(walk_input, &(struct input_walk){ visit, context });
}

/* ---- versions ---- */

/* The times of a directory change with its contents, which are compared by themselves. */
bool
is_same_version(const struct stat *file, const struct stat *other)
{
	if (file->st_ino != other->st_ino || file->st_mode != other->st_mode)
		return false;
	if (S_ISDIR(file->st_mode))
		return true;
	return file->st_size == other->st_size && timestamp_compare(file->st_mtim, other->st_mtim) == 0 &&
	    timestamp_compare(file->st_ctim, other->st_ctim) == 0;
}

bool
is_racy(const struct stat *file)
{
	return S_ISREG(file->st_mode) && file->st_ctime + RACY_S >= time(NULL);
}

/* The submission begins with the command, but its upload comes before the snapshot. */
static bool
has_changed_since_start(const struct stat *file)
{
	struct timespec now;

	clock_gettime(CLOCK_REALTIME, &now);
	return !S_ISDIR(file->st_mode) && timestamp_compare(file->st_ctim, cli_get_start_time()) > 0 &&
	    timestamp_compare(file->st_ctim, now) <= 0;
}

static struct record *
find_record(const char *path)
{
	struct record *record;

	HASH_FIND_STR(records, path, record);
	return record;
}

void
snapshot_update(const char *path, const struct stat *file)
{
	struct record *record = find_record(path);

	if (record) {
		HASH_DEL(records, record);
		free(record);
	}
	if (!file)
		return;
	record = xcalloc(1, sizeof *record + strlen(path) + 1);
	record->file = *file;
	strcpy(record->path, path);
	HASH_ADD_STR(records, path, record);
}

/* Zeros match no file. */
void
snapshot_record_edit(const char *path)
{
	snapshot_update(path, &(struct stat){ 0 });
}

static bool
record_file(void *context, int parent, const char *name, const char *path, const struct stat *cached)
{
	struct manifest_entry entry;
	struct stat file;

	if (confine_is_trash(name))
		return false;
	if (find_record(path))
		return true;
	if (stat_uncached(parent, name, &file, AT_SYMLINK_NOFOLLOW) != 0)
		return false;
	if (has_changed_since_start(&file))
		snapshot_record_edit(path);
	else
		snapshot_update(path, &file);
	if (is_racy(&file) && manifest_read_local(parent, name, &entry)) {
		strcpy(find_record(path)->checksum, entry.checksum);
		manifest_free_entry(&entry);
	}
	return true;
}

char *
cut_at_wildcard(const char *pattern)
{
	size_t len = strcspn(pattern, "*?[");

	while (pattern[len] && len > 0 && pattern[len] != '/')
		len--;
	return xstrndup(pattern, len);
}

void
snapshot_add(const char *pattern)
{
	if (!patterns)
		patterns = json_object();
	if (json_object_get(patterns, pattern))
		return;
	const bool is_wide = strpbrk(pattern, "*?[") && ++wildcards > WILDCARDS_MAX;
	char *used = is_wide ? cut_at_wildcard(pattern) : xstrdup(pattern);

	if (!json_object_get(patterns, used))
		walk_pattern(used, record_file, NULL);
	json_object_set_new_nocheck(patterns, used, json_true());
	free(used);
}

bool
snapshot_matches(const char *path, const struct stat *file, const struct manifest_entry *local)
{
	const struct record *record = find_record(path);

	if (!record || local->type == ENTRY_DELETED)
		return !record && local->type == ENTRY_DELETED;
	return is_same_version(&record->file, file) &&
	    (!record->checksum[0] || strcmp(record->checksum, local->checksum) == 0);
}
