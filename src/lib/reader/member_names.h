/* SPDX-License-Identifier: Apache-2.0 */
/*
 * member_names.h: translates between the numbers of the members of a job and the names that users know them by.
 *
 * A member of a pipeline is "STAGE" or "STAGE[INDEX]", and a member of any other job is "[INDEX]". A member of a stage
 * without a name of its own has only its id. A job and its retries have the same names.
 *
 * "stages" below is an array in the order of the numbers, which is empty unless the job is a pipeline. An element has
 * "first", "last" and "size", a "name" if it has one, and for an array the "offset" of its numbers from its indexes.
 */
#pragma once

#include "lib/reader/members.h"

/* Returns the new stages for the entry of a job, or for a job that job_prepare() has accepted. entry may be NULL. */
json_t *names_make_stages(const json_t *entry);
/* Sets *stages to those of the job. They belong to the call, which reads them once. Returns an error of call_read(). */
int names_load(struct zkq_call *call, const struct job_info *job, const json_t **stages);
/*
 * Like names_load() for the job of a member. Returns the id of that job. Returns NULL if id is no member, if the job
 * cannot be read, or if the call has already loaded many jobs.
 */
const char *names_load_for_member(struct zkq_call *call, const struct task_id *id);
/* Returns the stages that the call has loaded for a job or member, or NULL. Does not block. */
const json_t *names_find(const struct zkq_call *call, const struct task_id *id);
/* Likewise returns the name of that job, or NULL. */
const char *names_find_job_name(const struct zkq_call *call, const struct task_id *id);
/* Adds "inherited_variables" to a task. member is NULL, or its id as a member of a job that the call has loaded. */
void names_describe_inherited(const struct zkq_call *call, const struct task_id *member, json_t *task);

/* Returns the name of a member, in arena, or NULL if it has none or if stages is NULL. */
const char *names_format(struct arena *arena, const json_t *stages, uint32_t number);
/* Returns a text such as "build, test[1-3]" for a set of numbers, in arena. Unnamed members appear as "_NUMBER". */
const char *names_format_set(struct arena *arena, const json_t *stages, const char *numbers);
/*
 * Adds "member_name" to an object with a "member", and replaces the numbers in its "needs", "needs_any" and "reason" by
 * names. Does nothing if stages is NULL, or the second time.
 */
void names_describe(const json_t *stages, json_t *task);
/*
 * Translates what follows the id of a job: "/STAGE", "/STAGE[INDEXES]" or "[INDEXES]". Sets *numbers to a text for
 * job_members(), in arena, which is NULL for the whole job. Returns NULL, or the reason why text names no member.
 */
const char *names_parse(struct arena *arena, const json_t *stages, const char *text, const char **numbers);
