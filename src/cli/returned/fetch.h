/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fetch.h: reads the manifests that a delivery compares. The functions return 0, or the exit code after printing an
 * error. Manifests are empty at first, and the caller frees them even after an error.
 */
#pragma once

#include "files/manifest.h"

enum fetch_scope {
	FETCH_MANIFEST,
	FETCH_FILES, /* the manifest, and the contents of the files that the task has changed, if they are small */
};

/*
 * Announces that fetch_returned() will be called for this ended task, after those that were announced before it, so
 * that their round trips overlap (cli/common/early_call.h). A task may then be skipped, or be fetched or announced
 * again. Does not block, and does nothing if the task has returned no files.
 */
void fetch_announce(const json_t *ended, enum fetch_scope scope);
/* Returns a new request for task.manifest or task.files about a task that has ended. */
json_t *fetch_request(const json_t *ended);
/* Reads the manifest of a result. With is_silent, an error is not printed. */
int fetch_returned(const json_t *ended, struct manifest *returned, bool is_silent);
/*
 * Returns the entry->size bytes of a file if they have come with the last fetch_returned(), or else NULL. They have
 * been verified like those of task.files, and are valid until the next fetch_returned().
 */
const char *fetch_find_contents(const struct manifest_entry *entry);
/*
 * Finds what was sent to a task or member, which is from returned_expect(). Unless this process has packed these
 * files, reads their manifest from the definition, which is stored in this queue.
 */
int fetch_sent(const char *queue, const json_t *expected, struct manifest *sent);
/* Looks up a path in the "files" of such a task, for any member of its stage. *entry is borrowed, or NULL. */
int fetch_sent_entry(const char *queue, const json_t *files, const char *path, const struct manifest_entry **entry);
/* Evaluates the reply of task.files or task.output for the files or the result data of a task. */
int fetch_check_reply(const char *id, json_t *reply);
