/* SPDX-License-Identifier: Apache-2.0 */
/*
 * edits.h: keeps the edits that the user makes during a run visible to make(1).
 *
 * A returned file has the time at which the task wrote it. That may be later than an edit of a sent file, which the
 * task has not seen. Paths are normalized, and relative to the current directory.
 */
#pragma once

#include "base/manifest.h"

/* Records that write-back has written a file, or has set its time. */
void edits_add_written(const char *path);
bool edits_has_written(void);
/* Records whether the local file differs from an entry that was sent, and that no task has changed. */
void edits_compare(const struct manifest_entry *sent);
/* If any did, names them, and makes the written files older than the edits and the command. Forgets all of them. */
void edits_finish(void);
