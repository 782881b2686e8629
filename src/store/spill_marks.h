/* SPDX-License-Identifier: Apache-2.0 */
/*
 * spill_marks.h: which files of records belong to a spill. See "Spilling" in PROTOCOL.md.
 *
 * A queue without the setting keep_history can have the files of a stopped history, which never expire, beside spilled
 * ones, which do. Each spilled file therefore has a mark: the empty object SPACE/spilled/SEGMENT.DAY.N. The functions
 * block, and do not log.
 */
#pragma once

#include "lib/api/daemon.h"
#include "store/backend.h"

#define SPILL_MARK_DIRECTORY "spilled/" /* in a space */

typedef void spill_mark_fn(void *context, const struct history_file *file, const struct object_info *mark);

/* Marks a file. Call it before the file is written, so that no crash leaves a spilled file that never expires. */
enum backend_status spill_marks_add(const char *space, const struct history_file *file);
/* Also succeeds if the file has no mark. */
enum backend_status spill_marks_remove(const char *space, const struct history_file *file);
/* Calls visit for each mark, even if its file is missing. visit may remove the mark. */
enum backend_status spill_marks_list(const char *space, spill_mark_fn *visit, void *context);
/* Removes all marks, which makes the spilled files a part of the history. */
enum backend_status spill_marks_clear(const char *space);
