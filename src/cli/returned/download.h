/* SPDX-License-Identifier: Apache-2.0 */
/*
 * download.h: writes returned files for zkq get, which deletes nothing, and replaces files only on request.
 *
 * The arguments ended and names, and the return values, are as in returned.h.
 */
#pragma once

#include "cli/common/call.h"
#include "files/manifest_merge.h"

struct download_options {
	const char *directory;    /* created if it is missing */
	const char *subdirectory; /* the one below it that receives the files, or NULL */
	bool force;               /* replace files, unless the task has not succeeded */
	bool spares_inputs;       /* the job has not succeeded, so its input stays as it is for a retry */
	const char *whole_id;     /* of the task or job, if all of it is fetched and it has succeeded; otherwise NULL */
};

/*
 * Chooses among the versions of several members. Before the downloads, call it with the returned files of each member,
 * and then call download_finish_merge(). applied_id is the id of the task or job for --apply, and otherwise NULL.
 * Both functions return 0, or the exit code after printing a conflict.
 */
int download_merge(const json_t *ended, const struct manifest *returned, const char *applied_id);
int download_finish_merge(const char *applied_id);
/* Returns the borrowed versions that download_merge() has chosen. */
const struct manifest_merge *download_get_newest(void);
int download_result(const json_t *ended, const struct download_options *options, json_t *names);
/*
 * Call this, also for --apply, for each member of the whole job whose files only later stages get. In the directory of
 * the submission, the command then fails if those files leave local ones outdated (unapplied.h).
 */
void download_pass_over(const json_t *member, const struct download_options *options);
/*
 * Call this after the downloads for this task, job or selection of members. In the directory of the submission, it
 * keeps edits visible to make (edits.h). code is the exit code so far. Returns that of the command.
 */
int download_finish(const char *id, int code);
