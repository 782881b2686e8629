/* SPDX-License-Identifier: Apache-2.0 */
/*
 * resolve.h: turns what users give as task ids into complete ids.
 */
#pragma once

#include "lib/reader/member_names.h"

/* A task that a selector names. */
struct selected {
	const char *text;    /* the complete id, or else what the request had */
	struct task_id id;   /* if valid */
	bool valid;          /* text is a well-formed id; the task may still be unknown */
	const char *problem; /* unless valid: why text names no task; NULL = the usual reason */
	const char *job_id;  /* for a member that was named through its job, the job's id; otherwise NULL */
	bool implied;        /* the member was named by the id of the job alone */
};

/* The task and its strings are borrowed. The function may block. An error that it returns ends the search. */
typedef int selected_fn(void *context, const struct selected *task);

/*
 * Passes on the tasks that the "ids" of call->request name, in their order. A unique prefix of an id or of its token is
 * completed, unless the request has "literal_ids". "JOB/STAGE", "JOB/STAGE[2]", "JOB[1-3,7]" and "JOB[*]" give members
 * of a job, and so does "JOB" if filter->members is set. Their names are loaded; see member_names.h. Members that
 * certainly do not match the filter may be left out. Returns ZKQ_EAMBIGUOUS, before any task is passed on, if several
 * ids have a prefix.
 *
 * A stage or an index also finds the members that a retry did not have to repeat. "JOB" and "JOB[*]" do so only if the
 * request has "earlier_members".
 */
int resolve_ids(struct zkq_call *call, const struct filter *filter, selected_fn *each, void *context);
/*
 * Appends the ids of the members that text names to the array ids, but stops after more than max. text begins with the
 * complete id of a job. Fails the call with ZKQ_ENOENT if it names none.
 */
int resolve_member_ids(struct zkq_call *call, const char *text, size_t max, json_t *ids);
/*
 * Sets *id to the one task that text names, after completing a unique prefix. Returns ZKQ_EAMBIGUOUS if several ids
 * have the prefix, ZKQ_EINVAL for several members, or ZKQ_ENOENT.
 */
int resolve_prefix(struct zkq_call *call, const char *text, struct task_id *id);
