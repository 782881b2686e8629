/* SPDX-License-Identifier: Apache-2.0 */
/*
 * manifest_merge.h: combines the trees that several tasks have returned, which are called sources.
 *
 * An entry has a provenance if a task has changed its path. Writing the same contents again is a change, too: the file
 * is then a result, whether or not the user has sent an earlier one. The provenance has two marks for each of those
 * tasks: one for the version that it was given, and one for the task. The first version is the base, which the user has
 * sent.
 *
 * An entry supersedes another if its provenance continues the other's, as when its task has received that version, or
 * the other task has left the path alone.
 * Two entries conflict if they differ and neither supersedes the other. If neither has a provenance, the user has sent
 * two versions, as in a correction, and the one that was submitted later wins.
 *
 * The functions may be called from any thread. Those with a report behave as in manifest.h.
 */
#pragma once

#include "files/manifest.h"

#define PROVENANCE_MARK_LEN 16 /* hexadecimal digits */

/* Initialize it with zeros. */
struct manifest_merge {
	/* The caller may set these before each source, from the fields of its result: */
	int64_t submitted_ms; /* usually on the clock of its client */
	int64_t accepted_ms;  /* on the clock of ZooKeeper; 0 in a result of version 1.2 or earlier */

	struct merged_entry *entries; /* private */
	size_t count;                 /* the number of distinct paths */
	uint64_t bytes;               /* the total size of the files */
	int conflict[2];              /* after an error: the two sources, which the report does not name */
};

enum entry_order {
	ORDER_OLDER,
	ORDER_NEWER, /* or equal */
	ORDER_CONFLICT,
};

/* Writes the mark of the task with this id. */
void provenance_mark_task(const char *id, char mark[PROVENANCE_MARK_LEN + 1]);
/* Returns the new provenance of a path that the task with this mark has changed. given is its old version, or NULL. */
char *provenance_extend(const struct manifest_entry *given, const char *mark);
/* Returns whether an entry is a change of a file in the sender's directory, as opposed to a new file. */
bool provenance_has_base(const struct manifest_entry *entry);
/* Returns whether a task in the provenance was given the type, and the contents or target, of this version. */
bool provenance_is_based_on(const struct manifest_entry *entry, const struct manifest_entry *version);
/* Returns whether an entry has a base with the same contents or target. */
bool provenance_is_rewrite(const struct manifest_entry *entry);
/* Returns whether the task with this mark was the first to change an entry. */
bool provenance_begins_with(const struct manifest_entry *entry, const char *mark);
/* Writes the mark of the first task that has changed an entry, or "". */
void provenance_get_first_mark(const struct manifest_entry *entry, char mark[PROVENANCE_MARK_LEN + 1]);
/* Returns the borrowed mark of the last task that has changed an entry, or "". */
const char *provenance_get_last_mark(const struct manifest_entry *entry);

/* Returns how an entry relates to another one with its path. */
enum entry_order manifest_merge_order(const struct manifest_entry *entry, const struct manifest_entry *other);
/* Returns the entry that a path has so far, and sets *source, or returns NULL. The next change invalidates it. */
const struct manifest_entry *manifest_merge_find(const struct manifest_merge *merge, const char *path, int *source);
/* Copies the entries of a source. Each source needs a higher number than the one before it. */
bool manifest_merge_add(struct manifest_merge *merge, const struct manifest *tree, int source,
    struct manifest_report *report);
/*
 * Call this after the last source. It fails if one source has a file below a file or link of another, and keeps a
 * deleted directory that another source has added to. The entries then make a valid tree, in any order of the sources.
 */
bool manifest_merge_finish(struct manifest_merge *merge, struct manifest_report *report);
/* Moves the entries that a source contributes to an empty manifest. Call this for each source, in order. */
void manifest_merge_take(struct manifest_merge *merge, int source, struct manifest *tree);
void manifest_merge_free(struct manifest_merge *merge);
