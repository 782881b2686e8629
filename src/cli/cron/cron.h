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
		.letter = 'Q', .name = "queue", .argument = "NAME", .kind = OPTION_TEXT, .into = &cron_queue, \
		.help = "only schedules of this queue" \
	}

/* For the options of zkq submit that a schedule does not have. */
extern const struct option_hint cron_hints[];

/* Returns a new request with cron_queue and the name, which may be NULL. */
json_t *cron_request(const char *name);
/* Formats a time of a reply as clocks show it in the zone of its schedule: "Thu 2026-12-24 02:30". NULL gives NULL. */
const char *cron_clock(const char *time, char text[CRON_TEXT]);
/* Formats a time in the same way, as clocks show it here. */
const char *cron_clock_here(int64_t wall_ms, char text[CRON_TEXT]);
