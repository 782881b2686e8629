/* SPDX-License-Identifier: Apache-2.0 */
/*
 * differences.h: reports which fields of a schedule a request has changed.
 */
#pragma once

#include "base/members.h"

/*
 * Adds "changes", "removed_fields", "paused" and possibly "dropped_since" and "dropped_zone" to the reply of
 * schedule.set, whose "schedule" is the new record. before is the old item of schedule.list. Does not block.
 */
void differences_describe(json_t *reply, const json_t *before);
