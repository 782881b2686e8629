/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry_notes.h: the local notes (cli/trust/permit.h) and records of the tasks that "zkq retry" continues.
 */
#pragma once

#include "cli/files/record.h"

/* Sets the current permit for an item of a dry run and its correction. Returns whether the task is the user's own. */
bool retry_load_permit(const json_t *item);
/* Like record_load(), but without the files that the command line or a new definition replaces in the retry. */
struct file_record *retry_load_record(const char *id);
/* Writes the notes of a new task or job. A retry inherits the ownership of what it continues, and never creates it. */
void retry_inherit_notes(const char *old_id, const char *new_id);
