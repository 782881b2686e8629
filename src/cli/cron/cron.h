/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cron.h: code that the commands for schedules share.
 */
#pragma once

#include "cli/common/call.h"

#define CRON_TEXT 40
/* The number of past runs that a schedule records. */
#define CRON_HISTORY 20

/* The value of --queue for commands that describe no task; NULL = any. */
extern const char *cron_queue;
#define CRON_QUEUE_ROW \
	{ \
		.letter = 'Q', .name = "queue", .argument = "QUEUE", .kind = OPTION_TEXT, .into = &cron_queue, \
		.help = "only schedules of this queue" \
	}

/* Hints for the options of zkq submit that do not apply to schedules. */
extern const struct option_hint cron_hints[];

/* Returns a new request with cron_queue and the name, which may be NULL. */
json_t *cron_request(const char *name);
/*
 * Formats a timestamp from a reply as local time in the schedule's zone: "Thu 2026-12-24 02:30". Returns NULL if time
 * is NULL.
 */
const char *cron_clock(const char *time, char text[CRON_TEXT]);
/* Like cron_clock(), but formats a wall-clock time in this machine's zone. */
const char *cron_clock_here(int64_t wall_ms, char text[CRON_TEXT]);
