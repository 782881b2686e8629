/* SPDX-License-Identifier: Apache-2.0 */
/*
 * changes.c: selects the files that a task returns; see changes.h.
 */
#include "config.h"

#include "workerd/changes.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/manifest_merge.h"
#include "base/return_pattern.h"
#include "codec/input.h"
#include "core/util/alloc.h"
#include "core/util/array.h"
#include "workerd/kept.h"

/* ---- what the task was given ---- */

/* Adds the directories that were created only because of what is in them. given is sorted, and stays so. */
static void
add_parents(struct manifest *given)
{
	const size_t count = given->count;
	const char *previous = "";

	for (size_t i = 0; i < count; i++) {
		if (given->entries[i].type == ENTRY_DELETED)
			continue;
		char *path = xstrdup(given->entries[i].path);

		for (char *slash; (slash = strrchr(path, '/'));) {
			*slash = '\0';
			if (path_is_within(previous, path))
				break;
			manifest_add(given, &(struct manifest_entry){ .path = path, .type = ENTRY_DIRECTORY });
		}
		previous = given->entries[i].path;
		free(path);
	}
	manifest_sort(given, &(struct manifest_report){ 0 });
}

void
changes_describe(struct manifest *placed)
{
	struct stat file;

	add_parents(placed);
	/* The file system may have rounded a time, and some entries have none. */
	EACH_ENTRY (entry, placed) {
		if (entry->type == ENTRY_DELETED || lstat(entry->path, &file) != 0)
			continue;
		entry->mtime = file.st_mtim;
		if (entry->type != ENTRY_LINK)
			entry->mode = file.st_mode & ACCESSPERMS;
	}
}

bool
changes_save_given(struct manifest *placed, int fd, struct manifest_report *report)
{
	size_t len;

	changes_describe(placed);
	char *text = manifest_format(placed, &len);
	errno = ENOSPC; /* the cause of a short write */
	if (pwrite(fd, text, len, 0) != (ssize_t)len || ftruncate(fd, (off_t)len) != 0)
		manifest_fail(report, MANIFEST_FAILED, "cannot write the list of its files: %s", strerror(errno));
	free(text);
	return report->status == MANIFEST_OK;
}

bool
changes_load_given(struct manifest *given, int fd, struct manifest_report *report)
{
	const off_t size = fd >= 0 ? lseek(fd, 0, SEEK_END) : 0;

	if (size <= 0)
		return true;
	char *text = xmalloc((size_t)size);
	if (pread(fd, text, (size_t)size, 0) == size)
		manifest_parse(given, text, (size_t)size, report);
	else
		manifest_fail(report, MANIFEST_FAILED, "cannot read the list of the files that it was given");
	free(text);
	return report->status == MANIFEST_OK;
}

/* ---- what it has left ---- */

struct scan_paths {
	struct scan_path *list;
	int count, room;
};

static void
add_path(struct scan_paths *paths, const char *path)
{
	struct scan_path *added = array_add(&paths->list, &paths->count, &paths->room, sizeof *added);

	*added = (struct scan_path){ .path = xstrdup(path) };
}

static void
add_matches(struct scan_paths *paths, const char *pattern)
{
	const int before = paths->count;
	glob_t matches = { 0 };
	struct stat file;

	if (glob(pattern, 0, NULL, &matches) == GLOB_NOSPACE)
		out_of_memory();
	for (size_t i = 0; i < matches.gl_pathc; i++) {
		const char *path = matches.gl_pathv[i];

		/* ".*" also matches the entries "." and "..". */
		if (path_is_below(path) && (strcmp(basename(path), ".") != 0 || strcmp(basename(pattern), ".") == 0))
			add_path(paths, path);
	}
	globfree(&matches);
	/* The plain name counts even beside other matches: "x[1]" would otherwise be lost because of a file "x1". */
	if ((paths->count == before || strpbrk(pattern, "*?[\\")) && path_is_below(pattern) &&
	    lstat(pattern, &file) == 0)
		add_path(paths, pattern);
}

static bool
covers_any(const char *pattern, const struct manifest *manifest, unsigned except_flags)
{
	EACH_ENTRY (entry, manifest)
		if (!(entry->flags & except_flags) && return_pattern_covers(pattern, entry->path))
			return true;
	return false;
}

static void
scan_matches(struct changes *changes, char *const *patterns, struct manifest_report *report)
{
	struct scan_paths paths = { 0 };

	for (; *patterns; patterns++)
		add_matches(&paths, *patterns);
	changes->scan.lenient = true;
	manifest_scan(&changes->tree, paths.list, (size_t)paths.count, &changes->scan, report);
	for (int i = 0; i < paths.count; i++)
		free((char *)paths.list[i].path);
	free(paths.list);
}

static bool
any_pattern(bool (*matches)(const char *, const char *), char *const *patterns, const char *path)
{
	while (*patterns && !matches(*patterns, path))
		patterns++;
	return *patterns != NULL;
}

/* A file that the scan could not read is not in the tree either, but must not count as deleted. */
static bool
is_gone(const char *path)
{
	const char *base;
	struct stat file;
	const int parent = manifest_open_parent(AT_FDCWD, path, false, &base);
	const bool gone = (parent < 0 || fstatat(parent, base, &file, AT_SYMLINK_NOFOLLOW) != 0) &&
	    (errno == ENOENT || errno == ENOTDIR || errno == ELOOP);

	if (parent >= 0)
		close(parent);
	return gone;
}

static void
add_deletions(struct manifest *tree, const struct manifest *given, char *const *patterns,
    struct manifest_report *report)
{
	const size_t scanned = tree->count;

	EACH_ENTRY (old, given)
		if (!manifest_find(&(struct manifest){ .entries = tree->entries, .count = scanned }, old->path) &&
		    any_pattern(return_pattern_covers, patterns, old->path) && is_gone(old->path))
			manifest_add(tree, &(struct manifest_entry){ .path = old->path, .type = ENTRY_DELETED });
	manifest_sort(tree, report);
}

/* Sets the history and the flags of an entry. old is what the task was given there, or NULL. */
static void
compare_entry(struct manifest_entry *entry, const struct manifest_entry *old, const char *mark, contents_fn *on_data,
    struct manifest_report *report)
{
	const bool has_old_time =
	    old && entry->mtime.tv_sec == old->mtime.tv_sec && entry->mtime.tv_nsec == old->mtime.tv_nsec;

	if (old && old->type == ENTRY_FILE && entry->type == ENTRY_FILE && entry->size == old->size) {
		struct stat file;

		/* A shared file can be huge. As long as it is the kept one, it gets the same trust here. */
		if (old->flags & ENTRY_SHARED && has_old_time && entry->mode == old->mode &&
		    lstat(entry->path, &file) == 0 && file.st_nlink > 1)
			memcpy(entry->checksum, old->checksum, sizeof entry->checksum);
		else
			manifest_read_contents(entry, NULL, on_data, NULL, report);
	}
	if (!old || !manifest_same(entry, old)) {
		entry->history = xasprintf("%s%s", old && old->history ? old->history : "", mark);
		return;
	}
	entry->history = xstrdup(old->history);
	/* The time of a directory changes with its entries, even with temporary ones. */
	if (entry->type == ENTRY_DIRECTORY || entry->type == ENTRY_DELETED || has_old_time)
		entry->flags |= ENTRY_UNCHANGED | (old->flags & ENTRY_EXTERNAL);
}

/* A file that is not from the sender's directory is not part of "." either. */
static bool
is_returned(const struct manifest_entry *entry, char *const *patterns)
{
	if (!(entry->flags & ENTRY_UNCHANGED))
		return true;
	for (; *patterns; patterns++)
		if (return_pattern_names(*patterns, entry->path) &&
		    !(entry->flags & ENTRY_EXTERNAL && return_pattern_names(*patterns, "")))
			return true;
	return false;
}

/* Removes the untouched entries that only a wildcard matches, except for the directories of the others. */
static void
drop_untouched(struct manifest *tree, char *const *patterns)
{
	struct manifest_entry *const end = tree->entries + tree->count, *kept = end;

	for (size_t i = tree->count; i-- > 0;) {
		struct manifest_entry *entry = &tree->entries[i];

		if (is_returned(entry, patterns) || (kept < end && path_is_within(kept->path, entry->path)))
			*--kept = *entry;
		else
			manifest_free_entry(entry);
	}
	tree->count = (size_t)(end - kept);
	memmove(tree->entries, kept, tree->count * sizeof *kept);
}

/* "." also matches an empty directory. */
static void
check_pattern(struct changes *changes, const char *pattern)
{
	const bool has_entries = covers_any(pattern, &changes->tree, 0);

	if (has_entries || return_pattern_names(pattern, ""))
		changes->has_match = true;
	else if (!changes->unmatched)
		changes->unmatched = pattern;
	if (has_entries && !changes->untouched && !covers_any(pattern, &changes->tree, ENTRY_UNCHANGED))
		changes->untouched = pattern;
}

bool
changes_find(struct changes *changes, const struct manifest *given, const char *id, char *const *patterns,
    struct manifest_report *report)
{
	struct manifest *tree = &changes->tree;
	char mark[SHA256_HEX_SIZE];

	sha256_hex(id, strlen(id), mark);
	mark[HISTORY_MARK_LEN] = '\0';
	scan_matches(changes, patterns, report);
	add_deletions(tree, given, patterns, report);
	EACH_ENTRY (entry, tree)
		compare_entry(entry, manifest_find(given, entry->path), mark, changes->on_data, report);
	for (char *const *pattern = patterns; *pattern; pattern++)
		check_pattern(changes, *pattern);
	if (tree->count > 0)
		drop_untouched(tree, patterns);
	return report->status == MANIFEST_OK;
}
