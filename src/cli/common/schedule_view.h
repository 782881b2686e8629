/* SPDX-License-Identifier: Apache-2.0 */
/*
 * schedule_view.h: output about schedules that the commands for tasks share with zkq cron.
 */
#pragma once

#include <stdint.h>

#include "base/members.h"

#define CRON_TEXT 40
#define CRON_ALL_ROWS 10000 /* the largest history that the library accepts */

/*
 * Formats a timestamp from a reply as local time in the schedule's zone: "Thu 2026-12-24 02:30". Returns NULL if time
 * is NULL.
 */
const char *cron_clock(const char *time, char text[CRON_TEXT]);
/* Like cron_clock(), but formats a wall-clock time in this machine's zone. */
const char *cron_clock_here(int64_t wall_ms, char text[CRON_TEXT]);
/* Names the followers of a schedule whose past times run again. Calls a method. */
void cron_report_repeat(const char *queue, const char *name);
/* Prints what the tries with these ids, an array, need from the schedule that theirs follows. Calls a method. */
void cron_report_waits(const char *queue, const char *name, const json_t *ids);
