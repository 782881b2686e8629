/* SPDX-License-Identifier: Apache-2.0 */
/*
 * advice.h: prints what a command means for other runs and schedules, with the commands that deal with it. A schedule
 * is any object with "name" and "queue". Functions that call methods invalidate the reply of the last call.
 */
#pragma once

#include "cli/cron/cron.h"

/*
 * Returns the command that runs the times from first to last, which are timestamps from a reply. last is NULL for a
 * single time. schedule also needs "zone". The caller frees the result.
 */
char *advice_format_run(const json_t *schedule, const char *first, const char *last);
/*
 * Returns a new array of the commands that run the times of these unfinished tries, and no others, with their variables
 * and arguments and with option. Prints a message instead for a try that none can repeat. Calls methods.
 */
json_t *advice_list_repeats(const json_t *schedule, const json_t *ids, const char *option);
/* Prints such commands on standard error. */
void advice_print_commands(const json_t *commands);
/* Reports the runs with the old definition and the lost days in a reply of schedule.set. Calls methods. */
void advice_report_change(const json_t *reply, bool dry_run);
/*
 * Prints an element of "pairs" in a reply of schedule.set, even with --quiet. Unless queue is NULL, also proposes the
 * command for the past runs that the follower lacks.
 */
void advice_report_pair(const json_t *pair, const char *queue);
