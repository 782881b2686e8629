/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pipeline.h: makes the tasks of a job from the field "stages".
 */
#pragma once

#include "cli/submit/layer.h"

/*
 * Sets "tasks" in job. stack has the layers above the stages, and shared is the one of them that receives the files
 * that the job stores once. Appends the whole stack of each stage to stages, and the paths of their scripts to scripts.
 * Returns 0, or the exit code after printing an error.
 */
int pipeline_make(const json_t *stack, json_t *shared, json_t *job, json_t *stages, json_t *scripts);
