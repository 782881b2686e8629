/* SPDX-License-Identifier: Apache-2.0 */
/* tries.h: a job and its retries, which users see as the tries of one job. */
#pragma once

#include "lib/reader/members.h"

/* Initialize it with zeros. */
struct job_tries {
	struct job_info *jobs; /* the tries that are still stored, the oldest first */
	int count, room;
	int shown;        /* the position of the try that is described, counted from 1 */
	uint16_t *owners; /* by member number: that of the last try up to shown that has its outcome; 0 = none */
	uint32_t highest; /* the highest member number */
};

/*
 * Reads all tries of the job with this id. With exact, that try is the shown one, and otherwise the latest. Blocks.
 * Returns an error of job_read(). In any case, call job_tries_free().
 */
int job_tries_read(struct zkq_call *call, const struct task_id *id, bool exact, struct job_tries *tries);
/* Returns the numbers of all known members as of the shown try, in the arena; or NULL if there are none. */
const char *job_tries_list_members(const struct job_tries *tries, struct arena *arena);
/* Like job_member_id(), in the try that has the member as of the shown one. Returns false if that try has expired. */
bool job_tries_find_member(const struct job_tries *tries, uint32_t number, struct task_id *id);
void job_tries_free(struct job_tries *tries);
