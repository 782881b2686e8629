/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job_preview.h: the output of --dry-run for a job, on standard output.
 */
#pragma once

#include "cli/common/call.h"

/* Prints an item of job.submit as one line. This is a zkq_json_item_fn without a context. */
void job_preview_member(void *context, json_t *member);
/* Prints the tasks of a valid job and their dependencies in the DOT language of Graphviz. */
void job_preview_dot(const json_t *job);
