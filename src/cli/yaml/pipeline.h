/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pipeline.h: makes the tasks of a job from the field "stages".
 */
#pragma once

#include "cli/submit/layer.h"

/*
 * Sets the "tasks" of a job from the local option "stages" of a stack. The layer shared, which is in the stack,
 * receives the files that the stages have in common. Sets *stages to an array with the stack of each of the *count
 * stages, which the caller frees, also after an error. Returns 0, or the exit code after printing an error.
 */
int pipeline_make(const struct stack *stack, struct layer *shared, json_t *job, struct stack **stages, size_t *count);
