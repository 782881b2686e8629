/* SPDX-License-Identifier: Apache-2.0 */
/*
 * dismiss.h: removes failures from the list of problems. A dismissal is a label beside the unchanged result.
 */
#pragma once

#include "lib/handle/method.h"

/*
 * Dismisses the failed tasks and jobs that the request of the call selects, other than dead letters. Emits an item of
 * task.discard for each, and adds its id to the set "handled". Returns an error of select_objects() or call_outcome().
 */
int dismiss_failures(struct zkq_call *call, json_t *handled);
