/* SPDX-License-Identifier: Apache-2.0 */
/*
 * lowered.h: warns if a correction takes time or memory away from a stage.
 *
 * A correction applies to all stages, so a limit that is raised for one may be lower than that of another.
 */
#pragma once

#include "base/members.h"

/*
 * Compares the task of a stage before and after a correction, and appends a warning for each lowered limit to the
 * "warnings" of details. Tasks without a label are no stages, and get none.
 */
void lowered_report(const json_t *before, const json_t *after, json_t *details);
