/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cron.c: requests, hints and time formatting shared by the zkq cron commands.
 */
#include "config.h"

#include "cli/cron/cron.h"

#include <time.h>

const char *cron_queue;

const struct option_hint cron_hints[] = {
	{ "after after-any after-fail dependency",
	    "a schedule cannot wait for a task or another schedule; run the steps in one task, as in "
	    "--shell='./extract && ./load'" },
	{ "start-by", "--start-within limits how late a task of a schedule may start" },
	{ "hold", "'zkq cron pause' stops a schedule from creating tasks" },
	{ 0 },
};

json_t *
cron_request(const char *name)
{
	json_t *request = json_object();

	put_string(request, "name", name);
	put_string(request, "queue", cron_queue);
	return request;
}

static const char *
format_clock(const struct tm *tm, char text[CRON_TEXT])
{
	strftime(text, CRON_TEXT, tm->tm_sec ? "%a %Y-%m-%d %H:%M:%S" : "%a %Y-%m-%d %H:%M", tm);
	return text;
}

const char *
cron_clock(const char *time, char text[CRON_TEXT])
{
	struct tm tm = { 0 };

	return time && strptime(time, "%Y-%m-%dT%H:%M:%S", &tm) ? format_clock(&tm, text) : NULL;
}

const char *
cron_clock_here(int64_t wall_ms, char text[CRON_TEXT])
{
	const time_t seconds = (time_t)(wall_ms / 1000);
	struct tm tm = { 0 };

	(settings.utc ? gmtime_r : localtime_r)(&seconds, &tm);
	return format_clock(&tm, text);
}
