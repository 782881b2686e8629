/* SPDX-License-Identifier: Apache-2.0 */
/*
 * dropped_inputs.h: refuses a retry whose --send would take other files away from a task.
 *
 * Without an origin, the paths of the stored files are unknown, so the files of the command line replace them all. The
 * user may expect them to be added instead.
 */
#pragma once

#include "base/members.h"

/*
 * Compares the files of old, which is an item of a dry run of task.retry, with those of the request's changes. Calls
 * methods. Returns 0, or the exit code after printing an error.
 */
int dropped_inputs_check(const json_t *old, const json_t *changes);
