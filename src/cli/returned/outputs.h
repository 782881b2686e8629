/* SPDX-License-Identifier: Apache-2.0 */
/*
 * outputs.h: remembers the files that zkq has delivered as the new output of a task. A later result may replace such a
 * file without the trash, so that repeating a command does not fill it.
 *
 * Each current directory has its own note, which has the last version of each path. Errors are ignored, because a
 * missing note only causes a needless copy in the trash.
 */
#pragma once

#include "cli/returned/delivery.h"

/* Records the new files that a delivery has written. place is its directory. */
void outputs_record(const struct delivery *delivery, const char *place);
/* Returns whether this checksum is that of the last output with this path. */
bool outputs_contain(const char *path, const char *checksum);
