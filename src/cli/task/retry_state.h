/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry_state.h: the options and the state that the parts of "zkq retry" share. retry.c has an overview.
 */
#pragma once

#include "base/members.h"
#include "base/options.h"

struct retry_state {
	/* The options: */
	bool again, reread, as_submitted, keep_results, rerun_changed, dry_run, no_deps, allow_unsigned, wait_for,
	    follow;
	struct option_list from, skip, forget;

	bool by_options;    /* the tasks are selected by options instead of ids */
	bool has_piped_ids; /* an operand is "-" */
	bool old_files;     /* a new task has the files of the old one */
	bool returns;       /* a selected task returns files */

	json_t *ids;         /* those of the operands, or NULL */
	json_t *created;     /* "id" and "retried_as" of each new task */
	json_t *preview;     /* the items of a dry run, by the old id, if the request needs one */
	json_t *old;         /* the items of a dry run without corrections, by id */
	json_t *definitions; /* those that were read again, by the old id; may be NULL */
	json_t *own;         /* what the user has contributed to each correction, by the old id */
	json_t *schedules;   /* by the id of a run: whether the changed schedule "is_same" for it, and "is_usable" */
	json_t *processed;   /* by the old id: why --rerun-changed would be refused */
};

extern struct retry_state retry;

/* Returns a new array with the items of a dry run of a request of task.retry. Ends the command after an error. */
json_t *retry_preview(json_t *request, bool no_dependents);
/* Returns whether the task or job of such an item has sent files. */
bool retry_sends_files(const json_t *item);
/* Returns whether the files of its members may be missing, because members have been or will be given up. */
bool retry_allows_missing(const json_t *item);
/* Returns a new array of the ids that select the same task or members again. */
json_t *retry_list_ids(const json_t *item);
