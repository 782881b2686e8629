/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry_report.h: prints the outcome of "zkq retry".
 */
#pragma once

#include "base/members.h"

/* Prints an item of task.retry, and returns its exit code. Adds a new task to retry.created. Calls no method. */
int retry_report_item(const json_t *item);
/* Prints what concerns the request as a whole. Takes the exit code of its items, and returns that of the retry. */
int retry_report_outcome(int code);
