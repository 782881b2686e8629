/* SPDX-License-Identifier: Apache-2.0 */
/*
 * follow_job.h: waits for a job that was just submitted, and shows the output of its members.
 */
#pragma once

#include "cli/follow/follow.h"

/* Call this before job.submit; the arguments must stay valid. Returns whether follow_job() needs its items. */
bool follow_job_prepare(const json_t *job, const struct follow_options *options);
/* Records such an item. This is a zkq_json_item_fn without a context. */
void follow_job_add_member(void *context, json_t *member);
/* Like follow_task(). job is the definition that this process has submitted, or a stored one with "stages". */
int follow_job(const char *id, const json_t *job, const struct follow_options *options);
/*
 * Limits the members of a job, which the command is about to submit, to the files of the current permit. With a URL,
 * the server expands the members, and must not choose other files. Returns an error and its reply as cli_try() does.
 */
int follow_job_declare(const json_t *job, const char *queue, json_t **reply);
