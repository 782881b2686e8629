/* SPDX-License-Identifier: Apache-2.0 */
/* zkq cron list, show. */
#include "config.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/duration.h"
#include "base/memory.h"
#include "cli/common/task_detail.h"
#include "cli/common/task_info.h"
#include "cli/cron/cron.h"

static const struct option_row options[] = { CRON_QUEUE_ROW, { 0 } };

static const struct table_column columns[] = {
	{ .title = "SCHEDULE", .field = "name" },
	{ .title = "QUEUE", .field = "queue", .drop = 1 },
	{ .title = "TIMES", .field = "times" },
	{ .title = "NEXT", .field = "next" },
	{ .title = "ZONE", .field = "zone" },
	{ .title = "LAST", .field = "last", .right = true, .drop = 2 },
	{ .title = "RESULT", .field = "result" },
	{ .title = "NOTE", .field = "note" },
	{ .title = "ID", .field = "id", .extra = true },
	{ .title = "MADE", .field = "made", .right = true, .extra = true },
	{ .title = "SKIPPED", .field = "skipped", .right = true, .extra = true },
	{ .title = "MISSED", .field = "missed", .right = true, .extra = true },
	{ .title = "BY", .field = "by", .extra = true },
};

#define COLUMNS ((int)(sizeof columns / sizeof columns[0]))
#define LATE_MS 60000 /* a dispatcher that leads needs a moment */

static struct listing listing;

/* ---- what became of tasks ---- */

/* Instants whose tasks are asked for, and what was heard of them: "DONE"; "" = nothing is known any more. */
static struct cron_asked {
	const struct zkq_settled *settled;
	char state[32];
} * asked;
static int asked_count;

static void
on_state(void *context, int index, int error, const struct zkq_info *info)
{
	if (error == ZKQ_OK)
		task_info_state(info, asked[index].state);
}

/* Asks what became of the tasks of the last most instants of each schedule. */
static void
fetch_states(struct zkq *handle, int most)
{
	size_t all = 1;

	for (int i = 0; i < crons.count; i++)
		all += (size_t)crons.items[i].last_count;
	const char **ids = memory_new(sizeof *ids * all);
	free(asked);
	asked = memory_new(sizeof *asked * all);
	asked_count = 0;
	for (int i = 0; i < crons.count; i++)
		for (int k = crons.items[i].last_count - 1; k >= 0 && crons.items[i].last_count - k <= most; k--)
			if (crons.items[i].last[k].id) {
				asked[asked_count].settled = &crons.items[i].last[k];
				ids[asked_count++] = crons.items[i].last[k].id;
			}
	if (asked_count)
		zkq_get_sync(handle, ids, asked_count, cli_left(), on_state, NULL);
	free(ids);
}

/* NULL = nothing is known of its task, or there was none. */
static const char *
task_state_of(const struct zkq_settled *settled)
{
	for (int i = 0; i < asked_count; i++)
		if (asked[i].settled == settled && *asked[i].state)
			return asked[i].state;
	return NULL;
}

/* ---- all ---- */

static const struct zkq_settled *
last_run(const struct zkq_schedule_info *info)
{
	return info->last_count ? &info->last[info->last_count - 1] : NULL;
}

/* What people should know of it first. False: nothing is wrong with it, and it is not paused. */
static bool
schedule_warning(const struct zkq_schedule_info *info, char note[256])
{
	const struct zkq_settled *last = last_run(info);
	char time[CRON_TEXT];

	if (info->wrong)
		snprintf(note, 256, "cannot be used: %s", info->wrong);
	else if (info->removed)
		snprintf(note, 256, "removed, as soon as a dispatcher leads");
	else if (info->paused)
		snprintf(note, 256, "paused%s%s%s%s%s", info->paused_reason ? " \"" : "",
		    info->paused_reason ? info->paused_reason : "", info->paused_reason ? "\"" : "",
		    info->paused_by ? " " : "", info->paused_by ? info->paused_by : "");
	else if (info->catching_up && !cron_overdue(info))
		snprintf(note, 256, "makes up for late times, one after the other");
	else if (info->next_ms && info->next_ms + LATE_MS < cli_wall() && !info->catching_up)
		snprintf(note, 256, "late: no dispatcher has seen to it");
	else if (cron_overdue(info))
		snprintf(note, 256, "overdue: %s%s", info->done_ms ? "last done " : "no task was ever done",
		    info->done_ms ? cron_clock_there(info, info->done_ms, time) : "");
	else {
		/* With the id that it begins with, little of it fits into a column. */
		snprintf(note, 256, "%s",
		    !last || !last->why                       ? ""
			: strstr(last->why, " had not ended") ? "the last one had not ended"
							      : last->why);
		return false;
	}
	return true;
}

static void
add_json(struct jsonout *json, const struct zkq_schedule_info *info)
{
	jsonout_string(json, "name", info->name);
	jsonout_string(json, "queue", info->queue);
	jsonout_string(json, "times", info->times);
	jsonout_string(json, "zone", info->zone);
	if (info->next_ms)
		jsonout_time(json, "next", info->next_ms);
	jsonout_bool(json, "paused", info->paused);
	if (info->paused) {
		jsonout_string(json, "paused_by", info->paused_by);
		jsonout_string(json, "paused_reason", info->paused_reason);
		jsonout_time(json, "paused_at", info->paused_ms);
	}
	if (info->removed)
		jsonout_bool(json, "removed", true);
	if (info->wrong)
		jsonout_string(json, "wrong", info->wrong);
	if (info->done_ms)
		jsonout_time(json, "last_done", info->done_ms);
	jsonout_bool(json, "overdue", cron_overdue(info));
	jsonout_number(json, "made", info->made);
	jsonout_number(json, "skipped", info->skipped);
	jsonout_number(json, "missed", info->missed);
	if (info->json)
		jsonout_text(json, "schedule", info->json, strlen(info->json));
}

static void
add_settled(struct jsonout *json, const struct zkq_settled *settled)
{
	jsonout_object(json, NULL);
	jsonout_time(json, "at", settled->at_ms);
	if (settled->id)
		jsonout_string(json, "id", settled->id);
	if (task_state_of(settled))
		jsonout_string(json, "state", task_state_of(settled));
	if (settled->why)
		jsonout_string(json, "why", settled->why);
	jsonout_end(json);
}

/* With what became of the last most instants, the newest first. */
static void
add_item(struct jsonout *json, const struct zkq_schedule_info *info, int most)
{
	jsonout_object(json, NULL);
	add_json(json, info);
	jsonout_array(json, "last");
	for (int i = info->last_count - 1; i >= 0 && most-- > 0; i--)
		add_settled(json, &info->last[i]);
	jsonout_end(json);
	jsonout_end(json);
}

static void
add_row(const struct zkq_schedule_info *info)
{
	const struct zkq_settled *last = last_run(info);
	char next[CRON_TEXT], age[32], note[256], made[24], skipped[24], missed[24];

	snprintf(made, sizeof made, "%lld", (long long)info->made);
	snprintf(skipped, sizeof skipped, "%lld", (long long)info->skipped);
	snprintf(missed, sizeof missed, "%lld", (long long)info->missed);
	schedule_warning(info, note);
	table_row(listing.table,
	    (const char *[COLUMNS]){ info->name, info->queue, info->times,
		info->next_ms ? cron_clock_there(info, info->next_ms, next) : NULL, info->zone,
		last ? task_info_age(last->at_ms, age) : NULL,
		!last          ? NULL
		    : last->id ? task_state_of(last)
			       : "no task",
		note, last ? last->id : NULL, made, skipped, missed, info->by });
}

static void
list_all(struct zkq *handle)
{
	fetch_states(handle, 1);
	for (int i = 0; i < crons.count; i++)
		if (settings.json)
			add_item(&listing.json, &crons.items[i], 1);
		else
			add_row(&crons.items[i]);
}

static int
cmd_cron_list(int argc, char **argv)
{
	return cron_listing(&listing, "zkq.cron.list/1", columns, COLUMNS, NULL, list_all,
	    "no schedules yet; make one with zkq cron set");
}

/* ---- one ---- */

static void
print_settled(const struct zkq_schedule_info *info, const struct zkq_settled *settled, bool first)
{
	char time[CRON_TEXT];

	printf("%-10s%s  ", first ? "Last" : "", cron_clock_there(info, settled->at_ms, time));
	if (settled->id)
		printf("%s  %s", settled->id, task_state_of(settled) ? task_state_of(settled) : "(no result is kept)");
	else
		fputs("no task", stdout);
	if (settled->why) {
		fputs(": ", stdout);
		terminal_print(settled->why);
	}
	putchar('\n');
}

static void
print_state(const struct zkq_schedule_info *info)
{
	char time[CRON_TEXT], next[CRON_NEXT_TEXT], note[256];

	printf("%-10s", "State");
	if (schedule_warning(info, note))
		terminal_print(note);
	else
		fputs("active", stdout);
	if (info->paused && !info->wrong && !info->removed)
		printf(", since %s", cron_clock_there(info, info->paused_ms, time));
	putchar('\n');
	if (info->next_ms)
		printf("%-10s%s\n", "Next", cron_next_text(info->name, info->json, cli_wall(), 3, next));
}

static void
print_text(const char *label, const char *text)
{
	printf("%-10s", label);
	terminal_print(text);
	putchar('\n');
}

static void
show_one(const struct zkq_schedule_info *info)
{
	json_t *task = info->task_json ? json_loads(info->task_json, 0, NULL) : NULL;
	char text[DURATION_SIZE], time[CRON_TEXT];

	print_text("Schedule", info->name);
	print_text("Queue", info->queue);
	if (info->times) {
		printf("%-10s", "Times");
		terminal_print(info->times);
		fputs("  in ", stdout);
		terminal_print(info->zone);
		printf(", as all times here\n%-10soverlap %s, catch up %s", "Policy", info->overlap, info->catch_up);
		if (info->start_within_ms)
			printf(", start within %s", duration_exact(info->start_within_ms, text));
		putchar('\n');
	}
	print_state(info);
	task_print_definition(task);
	json_decref(task);
	printf("%-10s%s%s", "Set", cron_clock_there(info, info->set_ms, time), info->by ? " by " : "\n");
	if (info->by) {
		terminal_print(info->by);
		putchar('\n');
	}
	printf("%-10s%lld made, %lld skipped, %lld missed\n", "Tasks", (long long)info->made, (long long)info->skipped,
	    (long long)info->missed);
	for (int i = info->last_count - 1; i >= 0; i--)
		print_settled(info, &info->last[i], i == info->last_count - 1);
}

static int
cmd_cron_show(int argc, char **argv)
{
	struct jsonout json;
	struct zkq *handle;
	int code = cli_open(&handle, true);

	if (code)
		return code;
	code = cron_find(handle, argv[0]);
	if (code == 0)
		fetch_states(handle, INT_MAX);
	if (code == 0 && settings.json)
		task_info_json_begin(&json, "zkq.cron.show/1");
	for (int i = 0; code == 0 && i < crons.count; i++) {
		if (!settings.json && i > 0)
			putchar('\n');
		if (settings.json)
			add_item(&json, &crons.items[i], INT_MAX);
		else
			show_one(&crons.items[i]);
	}
	if (code == 0 && settings.json) {
		jsonout_end(&json);
		task_info_json_finish(&json, true);
	}
	zkq_close(handle);
	return code;
}

const struct command command_cron_list = {
	.name = "cron list",
	.about = "list schedules: when they run next, and how it went",
	.usage = "zkq cron list [OPTIONS]",
	.options = options,
	.reads = true,
	.lists = true,
	.notes = "NEXT is what clocks show in ZONE, the time zone of the schedule.",
	.operand = "",
	.run = cmd_cron_list,
};

const struct command command_cron_show = {
	.name = "cron show",
	.about = "show what a schedule did, and what it left out",
	.usage = "zkq cron show [OPTIONS] NAME",
	.options = options,
	.reads = true,
	.operand = "schedule",
	.run = cmd_cron_show,
};
