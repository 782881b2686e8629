/* SPDX-License-Identifier: Apache-2.0 */
/*
 * processed_inputs.h: refuses to repeat the changed members of a successful job if that would process files twice.
 *
 * Suppose that a job halves images in place, and that the write-back has replaced them. A later retry with
 * --rerun-changed reads all files again, takes the halved images for corrections, and would halve them again, although
 * the user wants only a later stage, or a member that was given up.
 */
#pragma once

#include "base/members.h"

#define PROCESSED_INPUTS_ADVICE "restore the original files first, or submit the work that you need as a new job"

/*
 * Checks a retry with --rerun-changed of a job that has succeeded. item is from a dry run of task.retry. Calls methods.
 * Returns 0, or the exit code after printing an error.
 */
int processed_inputs_check(const json_t *item);
/* Likewise, but a refusal is no error. It sets *why, which must be NULL, to the reason, which the caller frees. */
int processed_inputs_find(const json_t *item, char **why);
