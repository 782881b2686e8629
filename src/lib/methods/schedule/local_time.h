/* SPDX-License-Identifier: Apache-2.0 */
/*
 * local_time.h: the members "local_first" and "local_last" of schedule.run, which are in the zone of the schedule.
 */
#pragma once

#include "core/time/zone.h"
#include "lib/handle/call.h"

/*
 * Adds the equivalent "day", "scheduled_time", or "since" and "until" to call->request. Returns ZKQ_OK, or ZKQ_EINVAL
 * with a message about the named schedule if a date or a single time does not exist, or is too early.
 */
int local_time_resolve(struct zkq_call *call, const char *name, const struct zone *zone);
