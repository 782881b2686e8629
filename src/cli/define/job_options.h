/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job_options.h: the options that describe a job, shared by submit, run and cron. Errors are fatal (fatal.h).
 */
#pragma once

#include "cli/define/job_input.h"
#include "cli/define/layer.h"

extern const struct option_row job_options[];

/* Returns the name of the first job option that is on the command line, or NULL. */
const char *job_options_used(void);
/* Turns the local options of a layer that limit the running and failed members into fields. */
void job_options_set_limits(struct layer *layer);
/* Refuses job options that do not fit together. has_job: limits apply to a job even if the stack makes none. */
void job_options_check(const struct stack *stack, bool has_job);
/* Refuses the mutex of a layer, or with NULL that of the command line, for a pipeline as a whole. */
_Noreturn void job_options_refuse_mutex(const struct layer *layer);
/* Does so if the command line adds a mutex to the stored job with this lineage, and that job has several stages. */
void job_options_check_mutex(const json_t *lineage);
/*
 * Appends the elements of a job's "tasks" for --array, --each, --commands or --all-workers, which sets fields, too.
 * Appends none if the input is empty. stored_items may be NULL; see definition.h. The caller releases input->lines.
 */
void job_options_add_members(const struct stack *stack, json_t *stored_items, struct job_input *input, json_t *fields,
    json_t *tasks);
/* Names the workers that a reply of job.submit has left out, even with --quiet. */
void job_options_warn_left_out(const json_t *reply);
