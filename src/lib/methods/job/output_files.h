/* SPDX-License-Identifier: Apache-2.0 */
/*
 * output_files.h: rejects a job whose members would overwrite each other's output files.
 */
#pragma once

#include "lib/handle/method.h"

/*
 * Checks the stages of a job that job_compile() has accepted. Returns NULL, or an error message in the call's arena
 * with the position of the stage in *index.
 */
const char *job_check_output_files(struct zkq_call *call, const json_t *job, int *index);
/*
 * Checks the JSON of a task or stage of a schedule whose runs may overlap. Returns NULL, or an error message in arena
 * if two runs would write the same file.
 */
const char *job_check_overlapping_output(struct arena *arena, const char *text);
