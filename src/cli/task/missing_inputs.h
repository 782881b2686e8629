/* SPDX-License-Identifier: Apache-2.0 */
/*
 * missing_inputs.h: refuses a retry that would run a member without a file of its --send {}.
 *
 * The user may have removed the damaged input of a member that is given up, so reading the files again tolerates
 * missing ones (files_allow_missing()). Only the dry run of the retry shows which members run.
 */
#pragma once

#include "base/members.h"

/* Checks an item of a dry run of task.retry. Calls a method. Returns 0, or the exit code after printing an error. */
int missing_inputs_check(const json_t *item);
