/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sources.h: finds the local files that were sent to the sources of a task, whose changes the task may pass on.
 *
 * The sources are the stages and the other tasks from which it receives files, directly or indirectly. A result also
 * states what was sent, but is not trusted. This module uses the definition of the job, and the notes (trust/permit.h).
 */
#pragma once

#include "cli/returned/delivery.h"

/*
 * Records a task or a member of the current job. files is the object for fetch_sent(). Returns a new reference to the
 * description of its stage.
 */
json_t *sources_add_task(const json_t *task, json_t *files);
/*
 * Looks up the sent files that a result changes, and that delivery->sent lacks. Adds those of its source stages to that
 * manifest, and sets source_input for those of other commands. stage is from sources_add_task(). Calls methods.
 * Returns 0, or the exit code after printing an error.
 */
int sources_find_sent(struct delivery *delivery, const char *queue, json_t *stage);
/* Ends a task or job. */
void sources_clear(void);
