/* SPDX-License-Identifier: Apache-2.0 */
/*
 * changes.h: in a transfer (transfer.h), compares the files that a task has left in the current directory with those
 * that it was given, and builds the manifest of its result. The functions block.
 */
#pragma once

#include "files/manifest.h"

/* A flag of the given entries. It is stored as one that only results use otherwise. */
#define ENTRY_RECEIVED ENTRY_UNCHANGED

struct changes {
	contents_fn *on_data;     /* set by the caller; gets all bytes that are read, which shows progress */
	struct manifest tree;     /* the result; its files have not been packed yet */
	struct scan_options scan; /* has the sockets, pipes and devices that were left out */
	bool has_match;           /* some pattern matches a file */
	/* The first pattern that matches nothing, and the first that matches only untouched files; or NULL. */
	const char *unmatched, *untouched;
	bool is_unmatched_deleted; /* the task has deleted what the former would match */
};

/*
 * Adds the missing directories to the entries that have been placed, and takes all modes and times from the files. Only
 * the files that are shared with other tasks get their inodes.
 */
void changes_describe(struct manifest *placed);
/* Does that, and writes the entries, which include the deletions that have been received, to the file fd. */
bool changes_save_given(struct manifest *placed, int fd, struct manifest_report *report);
/*
 * Call this before the task starts, with the saved entries and their file. A task that writes the same contents and
 * mtime again changes only the ctime. So if the NULL-terminated patterns cover a file that was placed in the present
 * tick of the file system's clock, this waits for the next tick: usually 4 ms or less, and never more than 3 seconds.
 */
void changes_await_tick(const struct manifest *given, char *const *patterns, int fd);
/* Reads that file into an empty manifest, which the caller frees. fd is -1 if the task was given no files. */
bool changes_load_given(struct manifest *given, int fd, struct manifest_report *report);
/* Returns the borrowed path of a shared file below directory_fd that some task has written to, or NULL. */
const char *changes_find_damaged(const struct manifest *given, int directory_fd);
/*
 * Fills in the other members, which must be zero, for the task with this id and these NULL-terminated patterns. A file
 * that has the contents that it was given gets its checksum. The caller frees the tree, even after an error.
 */
bool changes_find(struct changes *changes, const struct manifest *given, const char *id, char *const *patterns,
    struct manifest_report *report);
