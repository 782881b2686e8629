/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pipeline.h: makes the tasks of a job from the field "stages".
 */
#pragma once

#include "cli/define/layer.h"

/*
 * Returns a new job with the local option "stages" of a stack as its "tasks". The layer shared, which is in the stack,
 * receives the files that the stages have in common. Sets *stages to an array with the stack of each of the *count
 * stages, which the caller frees. Errors are fatal (fatal.h).
 */
json_t *pipeline_make(const struct stack *stack, struct layer *shared, struct stack **stages, size_t *count);
