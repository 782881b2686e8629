/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry_stored.h: refuses a retry that would use the stored copy of a file or schedule that has been changed since.
 */
#pragma once

#include "base/members.h"

/*
 * Fills in retry.schedules. request is that of the command before its corrections are added, and retry.old has its
 * items. May call a method.
 */
void retry_compare_schedules(json_t *request);
/*
 * Checks the items of a dry run of the complete request against their records (cli/files/record.h). Returns 0, or the
 * exit code after naming the changes and proposing commands.
 */
int retry_check_stored(const json_t *items);
