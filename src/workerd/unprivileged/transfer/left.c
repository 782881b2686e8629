/* SPDX-License-Identifier: Apache-2.0 */
/*
 * left.c: finds the files that a task has left; see left.h.
 */
#include "config.h"

#include "workerd/unprivileged/transfer/left.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/members.h"
#include "core/util/alloc.h"
#include "files/manifest.h"
#include "io/directory.h"

#define DEPTH_MAX 200 /* each level takes a descriptor */

struct search {
	const char *top;
	char *script;
	const struct manifest *given;
	json_t *excluded;
	dev_t device;
	bool removes;                 /* the ignored entries */
	const struct timespec *since; /* if set, files that have changed since then move to LEFT_BY_CALLS */
	struct left_report *report;
};

static void
add_name(struct left_report *report, const char *path)
{
	char name[LEFT_NAME_SIZE];
	int place = 0;

	report->count++;
	snprintf(name, sizeof name, "%s", path);
	while (place < LEFT_NAMES_MAX && report->names[place][0] && strcmp(report->names[place], name) < 0)
		place++;
	if (place == LEFT_NAMES_MAX)
		return;
	memmove(report->names + place + 1, report->names + place, (size_t)(LEFT_NAMES_MAX - place - 1) * sizeof name);
	memcpy(report->names[place], name, sizeof name);
}

static void
remove_entry(const struct search *search, int parent, const char *name, const char *path)
{
	if (unlinkat(parent, name, 0) == 0 || errno != EISDIR)
		return;
	char *absolute = xasprintf("%s/%s", search->top, path);

	if (directory_remove_contents(absolute))
		unlinkat(parent, name, AT_REMOVEDIR);
	free(absolute);
}

static bool
is_sent_script(const struct search *search, const char *path)
{
	const struct manifest_entry *entry = manifest_find(search->given, path);

	return strcmp(path, search->script) == 0 || (entry && entry->type != ENTRY_DIRECTORY);
}

static bool
is_before(const struct timespec *time, const struct timespec *other)
{
	return time->tv_sec < other->tv_sec || (time->tv_sec == other->tv_sec && time->tv_nsec < other->tv_nsec);
}

/*
 * A file with further links may be shared with other tasks, which change its ctime. Its mtime then decides, unless
 * that comes from a client whose clock is ahead.
 */
static bool
is_late(const struct stat *file, const struct timespec *since)
{
	if (file->st_nlink == 1)
		return !is_before(&file->st_ctim, since);
	return !is_before(&file->st_mtim, since) && !is_before(&file->st_ctim, &file->st_mtim);
}

/* Moves a file to LEFT_BY_CALLS. If that fails, reports it with its path from there. */
static void
collect_file(const struct search *search, int parent, const char *name, const char *path)
{
	char *target = xasprintf("%s/" LEFT_BY_CALLS "/%s", search->top, path);

	for (char *slash = target + strlen(search->top); (slash = strchr(slash + 1, '/')); *slash = '/') {
		*slash = '\0';
		mkdir(target, S_IRWXU); /* renameat() fails if this has */
	}
	if (renameat(parent, name, AT_FDCWD, target) != 0) {
		char *outside = xasprintf("../%s", path);

		add_name(search->report, outside);
		free(outside);
	}
	free(target);
}

static void search_entry(struct search *search, int parent, const char *name, const char *path, int depth);

/* Returns false if the directory cannot be read. */
static bool
search_directory(struct search *search, int parent, const char *name, const char *path, int depth)
{
	DIR *directory = depth < DEPTH_MAX ? directory_list(parent, name) : NULL;

	if (!directory)
		return false;
	for (const struct dirent *child; (child = readdir(directory));) {
		if (strcmp(child->d_name, ".") == 0 || strcmp(child->d_name, "..") == 0)
			continue;
		char *child_path = xasprintf("%s%s%s", path, path[0] ? "/" : "", child->d_name);
		const bool is_ignored =
		    is_sent_script(search, child_path) || path_is_excluded(search->excluded, child_path);

		if (is_ignored && search->removes)
			remove_entry(search, dirfd(directory), child->d_name, child_path);
		else if (!is_ignored)
			search_entry(search, dirfd(directory), child->d_name, child_path, depth + 1);
		free(child_path);
	}
	closedir(directory);
	return true;
}

static void
search_entry(struct search *search, int parent, const char *name, const char *path, int depth)
{
	struct stat file;

	if (fstatat(parent, name, &file, AT_SYMLINK_NOFOLLOW) != 0) {
		if (errno != ENOENT)
			add_name(search->report, path[0] ? path : LEFT_UNSEARCHED);
		return;
	}
	if (depth == 0)
		search->device = file.st_dev;
	search->report->inodes++;
	search->report->bytes += (uint64_t)file.st_blocks * 512;
	if (S_ISREG(file.st_mode) && file.st_size > 0) {
		if (!search->since)
			add_name(search->report, path);
		else if (is_late(&file, search->since))
			collect_file(search, parent, name, path);
	}
	if (!S_ISDIR(file.st_mode) || file.st_dev != search->device)
		return;
	const mode_t needed = search->since ? S_IRWXU : S_IRUSR | S_IXUSR;

	if ((file.st_mode & needed) != needed)
		(void)!fchmodat(parent, name, (file.st_mode & ALLPERMS) | needed, 0);
	if (!search_directory(search, parent, name, path, depth))
		add_name(search->report, path[0] ? path : LEFT_UNSEARCHED);
}

void
left_find(const char *directory, const char *script, const struct manifest *given, char *const *excluded,
    struct left_report *report)
{
	struct search search = { .top = directory, .script = path_normalize(script), .given = given, .report = report };

	if (*excluded)
		search.excluded = json_array();
	for (; *excluded; excluded++)
		add_string(search.excluded, *excluded);
	search_entry(&search, AT_FDCWD, directory, "", 0);
	if (report->count > 0) {
		/* The task may have opened the directory to others, or have made it impossible to move. */
		chmod(directory, S_IRWXU);
		search.removes = true;
		memset(report, 0, sizeof *report);
		search_entry(&search, AT_FDCWD, directory, "", 0);
	}
	json_decref(search.excluded);
	free(search.script);
}

/*
 * The executor cannot see the files that background processes write after it has ended. The report gets those that
 * cannot be moved, and the directories that cannot be searched.
 */
static void
collect_late_files(const char *directory, char *const *returned, char *const *excluded, struct left_report *report)
{
	char *values = xasprintf("%s/" VALUES_OF_CALLS, directory);
	json_auto_t *ignored = json_pack("[s]", "__pycache__");
	struct stat file;

	for (; *returned; returned++) {
		char *pattern = path_normalize(*returned);

		add_value(ignored, json_sprintf("/%s", *pattern ? pattern : "*"));
		free(pattern);
	}
	for (; *excluded; excluded++)
		add_string(ignored, *excluded);
	if (stat(values, &file) == 0)
		search_entry(&(struct search){ .top = directory,
				 .script = (char[]){ LEFT_BY_CALLS },
				 .given = &(struct manifest){ 0 },
				 .excluded = ignored,
				 .since = &file.st_mtim,
				 .report = report },
		    AT_FDCWD, directory, "", 0);
	free(values);
}

void
left_find_of_calls(const char *directory, char *const *returned, char *const *excluded, struct left_report *report)
{
	collect_late_files(directory, returned, excluded, report);
	if (report->count > 0) {
		chmod(directory, S_IRWXU);
		return;
	}
	char *collected = xasprintf("%s/" LEFT_BY_CALLS, directory);

	memset(report, 0, sizeof *report);
	left_find(collected, "", &(struct manifest){ 0 }, (char *const[]){ NULL }, report);
	free(collected);
	if (report->count == 0)
		return;
	chmod(directory, S_IRWXU);
	DIR *entries = directory_list(AT_FDCWD, directory);

	if (!entries)
		return;
	for (const struct dirent *child; (child = readdir(entries));) {
		const char *name = child->d_name;

		if (strcmp(name, ".") != 0 && strcmp(name, "..") != 0 && strcmp(name, LEFT_BY_CALLS) != 0)
			remove_entry(&(struct search){ .top = directory }, dirfd(entries), name, name);
	}
	closedir(entries);
}
