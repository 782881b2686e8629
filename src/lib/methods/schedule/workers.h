/* SPDX-License-Identifier: Apache-2.0 */
/*
 * workers.h: checks whether the present workers can run the tasks of a schedule.
 */
#pragma once

#include "lib/handle/call.h"

/*
 * Returns what must change if no present worker meets the requirements of one of the schedule's tasks. Load, drains and
 * health are ignored, because they are temporary. text is the schedule's record. Returns NULL if every task has a
 * suitable worker, or if the workers cannot be read. Blocks; the result lives as long as the call.
 */
const char *schedule_check_workers(struct zkq_call *call, const char *queue, const char *text);
