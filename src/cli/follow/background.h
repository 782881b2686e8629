/* SPDX-License-Identifier: Apache-2.0 */
/*
 * background.h: reports that a followed task, or a member of a followed job, waits for its background processes.
 */
#pragma once

#include "base/members.h"

/* Starts to check the task or job at growing intervals, unless --quiet is given. Copies id. */
void background_begin(const char *id, bool is_job);
/* Call this with each "progress" of the job. Its members are read only while that does not change. */
void background_note_progress(const json_t *progress);
/* Stops the checks. */
void background_end(void);
