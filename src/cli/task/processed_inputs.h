/* SPDX-License-Identifier: Apache-2.0 */
/*
 * processed_inputs.h: refuses to run the given-up members of a job if that would process other files twice.
 *
 * Suppose that a job halves images in place, and succeeds because one member is given up. The write-back then replaces
 * the other images. A later retry with --rerun-changed reads all files again, takes the halved images for corrections,
 * and would halve them again, although the user wants only the missing work.
 */
#pragma once

#include "base/members.h"

/*
 * Checks a retry with --rerun-changed of a job that has succeeded with given-up members. item is from a dry run of
 * task.retry. Calls methods. Returns 0, or the exit code after printing an error.
 */
int processed_inputs_check(const json_t *item);
