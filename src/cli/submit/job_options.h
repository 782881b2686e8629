/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job_options.h: the options that describe a job, shared by submit, run and cron. Functions that return an int return
 * 0, or the exit code after printing an error.
 */
#pragma once

#include "cli/submit/job_input.h"

/* The members of a task that apply to a job as a whole, if they are given for all of its tasks. */
#define JOB_LEVEL_MEMBERS "after after_any after_fail start_at start_in idempotency_key on_fail on_done on_end notify"

extern const struct option_row job_options[];

/* Returns the name of the first job option that was given, or NULL. */
const char *job_options_used(void);
/* Returns whether a job option was given that does more than limit the members of an existing job. */
bool job_options_have_source(void);
/*
 * Fills in job, a JSON object as for job.submit, from the options, the NULL-terminated operands and the input file. Its
 * "tasks" are empty if the input is. This checks only the syntax; the method validates the job. Commands call
 * convert_job_options() instead, which also converts a YAML file.
 */
int job_options_make(char **operands, json_t *job);
/* Returns the file that job_options_make() has read. */
const struct job_input *job_options_input(void);
/* Like job_options_make(), but leaves "tasks" to the caller. The command is in "defaults". */
int job_options_from_command(char **operands, json_t *job);
/* Prints the error reply of a method that was given the job, with the option or input line that is at fault. */
int job_options_report(json_t *reply);
/* Names the workers that a reply of job.submit has left out, even with --quiet. */
void job_options_warn_left_out(const json_t *reply);
/* Sets --file, for a command that has no other job options. path must stay valid. */
void job_options_set_file(const char *path);
/* Records the absolute path of --file in a job, so that a retry can notice changes. */
void job_options_add_source(json_t *job);
