/* SPDX-License-Identifier: Apache-2.0 */
/*
 * trash.h: keeps the local files that tasks have deleted or emptied; see "The trash" in zkq-files(7).
 *
 * The file PATH becomes .zkq-trash/ID/PATH~ in the current directory. The suffix hides it from tools that search for
 * files by their extension. This process writes only into directories ID that it has created, with the mode 700, and it
 * follows no link there. If ID or PATH~ is taken, it continues in ID-2, ID-3 and so on.
 *
 * A file is saved while it is still in its place, so that an error can refuse a result before its first change, and so
 * that the contents always have at least one name.
 */
#pragma once

#include "cli/returned/delivery.h"

/*
 * Saves the local file or link of a change, which has this name in the directory parent, and sets change->trash_path.
 * Makes a hard link, or where that is impossible, a verified and synced copy, and then sets *has_copied. Returns false
 * with errno.
 */
bool trash_save(const struct delivery *delivery, struct change *change, int parent, const char *name, bool *has_copied);
/* One of these must follow trash_save(); they free trash_path. This one is for a delivery that has changed nothing. */
void trash_revert(struct change *change);
/* Leaves the file in the trash, and adds it to the next report if its change is done. */
void trash_keep(struct change *change);
/* Ends a task or job. Names the files that it has moved to the trash, even with --quiet. */
void trash_report(void);
