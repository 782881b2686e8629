/* SPDX-License-Identifier: Apache-2.0 */
/*
 * last_id.h: remembers the most recent submission of each terminal and script to each cluster, so that commands accept
 * the word "last". The ids are stored in a small per-user file.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

/*
 * Saves id for the cluster given by servers and root. If that fails, warns and discards all saved ids.
 * Never replaces anything other than a small regular file.
 */
void last_id_save(const char *servers, const char *root, const char *id);
/* Returns 0, or an errno value if the directory of the file is read-only. The saved ids may then be out of date. */
int last_id_check(void);
/* Copies the id of this terminal or script to id, a buffer of size bytes. Returns false if none is saved. */
bool last_id_read(const char *servers, const char *root, char *id, size_t size);

/*
 * Appends a note to the file beside that of the ids whose name ends with this short word. It keeps at least the last
 * 4 MiB of notes. Neither key nor text may have a newline, and key has no space. Errors are ignored.
 */
void last_id_add_note(const char *file, const char *key, const char *text);
/* Calls on_note for each note in such a file, the oldest first. */
void last_id_read_notes(const char *file, void (*on_note)(void *context, const char *key, const char *text),
    void *context);
/*
 * Opens a note that has a file of its own, so that no other note displaces it. kind is a short word for its directory
 * beside the file of the ids, and key is its name there. flags are those of open(2). With O_CREAT, the notes of this
 * kind that were not written for keep_days are removed. Returns a descriptor, which the caller closes, or -1.
 */
int last_id_open_note(const char *kind, const char *key, int flags, int keep_days);
