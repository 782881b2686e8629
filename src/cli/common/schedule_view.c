/* SPDX-License-Identifier: Apache-2.0 */
/*
 * schedule_view.c: the times and the followers of schedules; see schedule_view.h.
 */
#include "config.h"

#include "cli/common/schedule_view.h"

#include <time.h>

#include "cli/common/call.h"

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

	if (!time || !strptime(time, "%Y-%m-%dT%H:%M:%S", &tm))
		return NULL;
	return format_clock(&tm, text);
}

const char *
cron_clock_here(int64_t wall_ms, char text[CRON_TEXT])
{
	const time_t seconds = (time_t)(wall_ms / 1000);
	struct tm tm = { 0 };

	if (settings.utc)
		gmtime_r(&seconds, &tm);
	else
		localtime_r(&seconds, &tm);
	return format_clock(&tm, text);
}

void
cron_report_repeat(const char *queue, const char *name)
{
	json_t *reply;

	if (settings.quiet || settings.json)
		return;
	cli_try("schedule.list", json_pack("{ss ss si}", "queue", queue, "follows", name, "history", 0), NULL, NULL,
	    &reply);
	EACH_ITEM (follower, json_object_get(reply, "items"))
		cli_message_once(
		    "%s follows %s: its waiting runs start by themselves, but runs that have ended or were missed "
		    "are not repeated; to list its runs: zkq cron show %s -Q %s",
		    get_string(follower, "name"), name, get_string(follower, "name"), queue);
}

void
cron_report_waits(const char *queue, const char *name, const json_t *ids)
{
	json_t *reply;

	if (settings.quiet || settings.json)
		return;
	cli_try("schedule.list", json_pack("{ss ss si}", "queue", queue, "name", name, "history", CRON_ALL_ROWS), NULL,
	    NULL, &reply);
	EACH_ITEM (row, json_object_get(get_element(reply, "items", 0), "last")) {
		if (!get_bool(row, "waits_for_followed") || !contains_string(ids, get_string_or(row, "id", "")))
			continue;
		cli_message("%s: %s %s", name, get_string(row, "id"), print_advice(get_string(row, "detail")));
		if (get_string(row, "repair"))
			cli_message("%s: %s", name, print_advice(get_string(row, "repair")));
		cli_message_once("%s: for the command that runs it without waiting, see: zkq cron show %s -Q %s", name,
		    name, queue);
	}
}
