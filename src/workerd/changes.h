/* SPDX-License-Identifier: Apache-2.0 */
/*
 * changes.h: in a transfer (transfer.h), compares the files that a task has left in the current directory with those
 * that it was given, and builds the manifest of its result. The functions block.
 */
#pragma once

#include "base/manifest.h"

struct changes {
	contents_fn *on_data;     /* set by the caller; gets all bytes that are read, which shows progress */
	struct manifest tree;     /* the result; its files have not been packed yet */
	struct scan_options scan; /* has the sockets, pipes and devices that were left out */
	bool has_match;           /* some pattern matches a file, or a deletion */
	/* The first pattern that matches nothing, and the first that matches only untouched files; or NULL. */
	const char *unmatched, *untouched;
};

/* Adds the missing directories to the entries that have been placed, and takes all modes and times from the files. */
void changes_describe(struct manifest *placed);
/* Does that, and writes the entries, which include the deletions that have been received, to the file fd. */
bool changes_save_given(struct manifest *placed, int fd, struct manifest_report *report);
/* Reads that file into an empty manifest, which the caller frees. fd is -1 if the task was given no files. */
bool changes_load_given(struct manifest *given, int fd, struct manifest_report *report);
/*
 * Fills in the other members, which must be zero, for the task with this id and these NULL-terminated patterns. A file
 * that has the contents that it was given gets its checksum. The caller frees the tree, even after an error.
 */
bool changes_find(struct changes *changes, const struct manifest *given, const char *id, char *const *patterns,
    struct manifest_report *report);
