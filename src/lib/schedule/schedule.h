/* SPDX-License-Identifier: Apache-2.0 */
/*
 * schedule.h: schedules, for other methods.
 */
#pragma once

#include "lib/handle/call.h"

/*
 * Describes the schedules of a queue, or of all queues if queue is NULL, with at least "name", "queue", "paused", "wrong",
 * "overdue", "next", "zone" and "schedule" (the record). If there are more than "most" (-1 = no limit), only the first
 * three members are read. *array is always a new array.
 */
int describe_schedules(struct zkq_call *call, const char *queue, int most, json_t **array);
