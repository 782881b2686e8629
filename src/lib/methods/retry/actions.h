/* SPDX-License-Identifier: Apache-2.0 */
/*
 * actions.h: decides what the retry of a job does with each member. The functions do not block.
 */
#pragma once

#include "lib/methods/retry/rebuild.h"

/*
 * Sets actions, was_kept and left_out in *rebuild, and "stage_names" in the details of the old job. Returns ZKQ_OK, or
 * ZKQ_EINVAL with a message if nothing would run or the request cannot be met.
 */
int actions_choose(struct rebuild *rebuild);
/*
 * Returns the borrowed name of a final stage that has run, and so may have removed what the kept members left on a
 * disk; or NULL. Call it after actions_choose().
 */
const char *actions_find_final_stage(const struct rebuild *rebuild);
