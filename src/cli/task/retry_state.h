/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry_state.h: the options and the state that the parts of "zkq retry" share. retry.c has an overview.
 */
#pragma once

#include "base/members.h"
#include "base/options.h"

struct retry_state {
	/* The options: */
	bool again, reread, keep_results, rerun_changed, dry_run, no_deps, allow_unsigned, wait_for, follow;
	struct option_list from, skip;

	bool by_options; /* the tasks are selected by options instead of ids */
	bool old_files;  /* a new task has the files of the old one */
	bool returns;    /* a selected task returns files */

	json_t *created;     /* "id" and "retried_as" of each new task */
	json_t *preview;     /* the items of a dry run, by the old id, if the request needs one */
	json_t *old;         /* the items of a dry run without corrections, by id */
	json_t *definitions; /* those that were read again, by the old id; may be NULL */
	json_t *own;         /* what the user has contributed to each correction, by the old id */
};

extern struct retry_state retry;
