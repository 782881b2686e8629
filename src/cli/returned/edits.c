/* SPDX-License-Identifier: Apache-2.0 */
/*
 * edits.c: finds the sent files that the user has edited, and sets back the times of returned files.
 */
#include "config.h"

#include "cli/returned/edits.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/words.h"
#include "cli/common/cli.h"
#include "cli/common/local_inputs.h"
#include "cli/returned/path_list.h"
#include "cli/returned/snapshot.h"
#include "core/util/alloc.h"

static struct {
	json_t *written; /* an array of paths */
	struct path_list edited;
	struct timespec latest; /* for the written files; valid if a file was edited */
} state;

void
edits_add_written(const char *path)
{
	if (!state.written)
		state.written = json_array();
	add_value(state.written, json_string_nocheck(path));
}

bool
edits_has_written(void)
{
	return state.written != NULL;
}

/* As in "zkq run --send . make >log". */
static bool
is_own_output(const struct stat *file)
{
	struct stat output;

	for (int fd = STDOUT_FILENO; fd <= STDERR_FILENO; fd++)
		if (fstat(fd, &output) == 0 && output.st_dev == file->st_dev && output.st_ino == file->st_ino)
			return true;
	return false;
}

/* Like make, this does not notice an edit that keeps the time. Links are followed, because --send may have done so. */
static bool
is_edited(const struct manifest_entry *sent, char *path, struct stat *file)
{
	if (stat(path, file) != 0 || !S_ISREG(file->st_mode) || is_own_output(file))
		return false;
	if ((uint64_t)file->st_size != sent->size)
		return true;
	if (compare_times(file->st_mtim, sent->mtime) == 0)
		return false;

	struct manifest_entry local = { .path = path,
		.type = ENTRY_FILE,
		.mtime = file->st_mtim,
		.size = sent->size,
		.source = path,
		.device = file->st_dev,
		.inode = file->st_ino };

	manifest_read_contents(&local, NULL, NULL, NULL, &(struct manifest_report){ 0 });
	return strcmp(local.checksum, sent->checksum) != 0;
}

static void
add_edit(const char *path, struct timespec sent, struct timespec edited)
{
	/* Some file systems store only seconds. */
	const struct timespec before_edit = { .tv_sec = edited.tv_sec - 1, .tv_nsec = edited.tv_nsec };

	if (path_list_count(&state.edited) == 0)
		state.latest = snapshot_get_start();
	/* With a stored definition, the edit may be older than this command. */
	if (compare_times(edited, sent) > 0 && compare_times(before_edit, state.latest) < 0)
		state.latest = before_edit;
	path_list_add(&state.edited, path);
}

void
edits_compare(const struct manifest_entry *sent)
{
	if (sent->type != ENTRY_FILE || sent->flags & ENTRY_EXTERNAL)
		return;
	const char *directory = local_inputs_find_directory(sent->path);
	char *path = directory ? xasprintf("%s/%s", directory, sent->path) : xstrdup(sent->path);
	struct stat file;

	if (is_edited(sent, path, &file))
		add_edit(path, sent->mtime, file.st_mtim);
	free(path);
}

/* A file that the user has changed since it was written keeps its time. */
static void
set_back(const char *path)
{
	const struct timespec times[] = { { .tv_nsec = UTIME_OMIT }, state.latest };
	struct stat file;

	if (lstat(path, &file) != 0 || compare_times(file.st_mtim, state.latest) <= 0)
		return;
	if (!snapshot_matches(path, &file, &(struct manifest_entry){ .type = ENTRY_FILE }))
		return;
	if (utimensat(AT_FDCWD, path, times, AT_SYMLINK_NOFOLLOW) == 0 && lstat(path, &file) == 0)
		snapshot_update(path, &file);
}

void
edits_finish(void)
{
	const size_t count = path_list_count(&state.edited);

	if (count > 0) {
		EACH_ITEM (path, state.written)
			set_back(json_string_value(path));
		cli_message("warning: the result lacks your later changes to %zu sent file%s: %s; the returned files "
			    "were given an earlier time, so that make repeats the work",
		    count, plural((long long)count), state.edited.text);
	}
	path_list_clear(&state.edited);
	json_decref(state.written);
	state.written = NULL;
}
