/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry_notes.h: the local notes (cli/trust/permit.h) of the tasks that "zkq retry" continues.
 */
#pragma once

#include "base/members.h"

/* Sets the current permit for an item of a dry run and its correction. Returns whether the task is the user's own. */
bool retry_load_permit(const json_t *item);
/* Writes the notes of a new task or job. A retry inherits the ownership of what it continues, and never creates it. */
void retry_inherit_notes(const char *old_id, const char *new_id);
