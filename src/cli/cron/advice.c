/* SPDX-License-Identifier: Apache-2.0 */
/*
 * advice.c: the consequences of changing or repeating a schedule. zkq never runs anything because of them.
 *
 * A proposed command runs exactly the times in question, with the variables and arguments that their tries had. The
 * rows of a schedule (its member "last") begin with the newest, so they are read backwards to propose the oldest time
 * first.
 */
#include "config.h"

#include "cli/cron/advice.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/words.h"
#include "cli/common/run_time.h"
#include "cli/common/schedule_view.h"
#include "core/util/alloc.h"

/* ---- commands ---- */

/* Shortens a timestamp for --date. Only a time that occurs twice needs its offset. The caller frees the result. */
static char *
shorten_time(const json_t *schedule, const char *time)
{
	const size_t minutes_len = strlen("2026-12-24T02:30");
	const size_t seconds_len = strlen("2026-12-24T02:30:00");

	if (strlen(time) < seconds_len)
		return xstrdup(time);

	char *text = xstrndup(time, has_prefix(time + minutes_len, ":00") ? minutes_len : seconds_len);
	struct run_time parsed;

	const char *problem = run_time_parse(text, get_string_or(schedule, "zone", "UTC"), &parsed);
	const bool is_unique = !problem && parsed.end_ms == parsed.start_ms + 1000;
	if (is_unique)
		return text;
	free(text);

	const char *fraction = time + seconds_len;
	const char *offset = fraction + strcspn(fraction, "Z+-");
	return xasprintf("%.*s%s", (int)seconds_len, time, offset);
}

static json_t *
make_command(const json_t *schedule)
{
	return json_pack("[ssssss]", "zkq", "cron", "run", get_string(schedule, "name"), "-Q",
	    get_string(schedule, "queue"));
}

static void
add_date(json_t *words, const json_t *schedule, const char *first, const char *last)
{
	char *start = shorten_time(schedule, first);

	add_string(words, "--date");
	if (last) {
		char *end = shorten_time(schedule, last);

		add_value(words, json_sprintf("%s..%s", start, end));
		free(end);
	} else {
		add_value(words, json_string(start));
	}
	free(start);
}

char *
advice_format_run(const json_t *schedule, const char *first, const char *last)
{
	json_auto_t *words = make_command(schedule);

	add_date(words, schedule, first, last);
	return join_command(words);
}

/* Adds the words that give a new run the variables and arguments in the lineage of a try. */
static void
add_run_options(json_t *words, const json_t *lineage)
{
	json_t *value;
	const char *name;

	json_object_foreach (json_object_get(json_object_get(lineage, "corrections"), "env"), name, value) {
		if (!json_is_string(value))
			continue;
		add_string(words, "-e");
		add_value(words, json_sprintf("%s=%s", name, json_string_value(value)));
	}

	if (get_element(lineage, "args", 0)) {
		add_string(words, "--");
		json_array_extend(words, json_object_get(lineage, "args"));
	}
}

/* Records a try by its id, with the words that give a new run its options and arguments in "extra". */
static void
on_try(void *tries, json_t *task)
{
	const json_t *lineage = json_object_get(json_object_get(task, "task"), "lineage");

	/* A record lacks the options and arguments of the run. */
	if (get_bool(task, "from_history"))
		return;
	json_t *try = copy_members(json_object(), task, "id date scheduled_time");
	json_t *words = ensure_array(try, "extra");

	put_value(tries, get_string_or(task, "id", ""), try);
	put_bool(try, "has_variables",
	    json_object_size(json_object_get(json_object_get(lineage, "corrections"), "env")) > 0);
	if (get_bool(lineage, "ignore_follows"))
		add_string(words, "--ignore-follows");
	add_run_options(words, lineage);
}

/* Consecutive times of a schedule that one command can run. */
struct range {
	const char *first, *last; /* first is NULL if the range is empty, and last for a run outside a backfill */
	json_t *extra;            /* a reference to the words from on_try() */
	long long max_running;
};

/* Adds the command for a range, if it has any times, and empties the range. */
static void
flush_range(json_t *commands, const json_t *schedule, struct range *range, const char *option)
{
	if (!range->first)
		return;

	json_auto_t *words = make_command(schedule);

	add_date(words, schedule, range->first, range->last);
	add_string(words, option);
	if (range->max_running > 1)
		add_value(words, json_sprintf("-j%lld", range->max_running));
	json_array_extend(words, range->extra);
	char *command = join_command(words);

	if (!contains_string(commands, command))
		add_string(commands, command);
	free(command);
	json_decref(range->extra);
	*range = (struct range){ 0 };
}

/* A manual run has no scheduled time by which a new one could replace it. */
static void
add_manual_run(json_t *commands, const json_t *schedule, const char *id, json_t *extra)
{
	json_auto_t *words = make_command(schedule);

	json_array_extend(words, extra);
	char *command = join_command(words);

	add_value(commands, json_sprintf("zkq cancel %s; %s", id, command));
	free(command);
}

/* Adds the commands for the manual tries, and removes those from tries. */
static void
add_manual_runs(json_t *commands, const json_t *schedule, json_t *tries)
{
	const json_t *rows = json_object_get(schedule, "last");

	for (size_t i = json_array_size(rows); i-- > 0;) {
		const json_t *row = json_array_get(rows, i);
		const char *id = get_string(row, "id");

		if (!id || !has_string(row, "trigger", "manual"))
			continue;

		const json_t *try = json_object_get(tries, id);
		if (!try)
			continue;
		add_manual_run(commands, schedule, id, json_object_get(try, "extra"));
		json_object_del(tries, id);
	}
}

/* Moves the tries that a command for the time of a row would repeat into a new array. */
static json_t *
take_tries(json_t *tries, const json_t *row)
{
	json_t *taken = json_array();
	json_t *try;
	const int64_t at_ms = get_time(row, "at");
	const char *id;

	json_object_foreach (tries, id, try)
		if (has_prefix(get_string_or(row, "at", ""), get_string_or(try, "date", "")) &&
		    get_time(try, "scheduled_time") == at_ms && !get_bool(try, "has_variables"))
			json_array_append(taken, try);

	EACH_ITEM (item, taken)
		json_object_del(tries, get_string(item, "id"));
	return taken;
}

/* Adds the commands for the tries of scheduled times, and removes those from tries. */
static void
add_scheduled_runs(json_t *commands, const json_t *schedule, json_t *tries, const char *option)
{
	const json_t *rows = json_object_get(schedule, "last");
	struct range range = { 0 };

	for (size_t i = json_array_size(rows); i-- > 0;) {
		const json_t *row = json_array_get(rows, i);
		const char *at = get_string(row, "at");

		if (has_string(row, "trigger", "manual"))
			continue;

		json_auto_t *taken = take_tries(tries, row);
		const json_t *first = json_array_get(taken, 0);
		const bool is_alone = json_array_size(taken) == 1 && has_string(row, "id", get_string(first, "id"));

		/* A backfill would leave out a time that has another unfinished try, so each try gets a command. */
		if (!is_alone) {
			flush_range(commands, schedule, &range, option);
			EACH_ITEM (try, taken) {
				struct range single = { .first = at,
					.extra = json_incref(json_object_get(try, "extra")) };

				flush_range(commands, schedule, &single, option);
			}
			continue;
		}

		json_t *extra = json_object_get(first, "extra");
		if (!json_equal(extra, range.extra))
			flush_range(commands, schedule, &range, option);
		if (!range.first)
			range = (struct range){ .first = at, .extra = json_incref(extra) };
		range.last = at;
		range.max_running = MAX(range.max_running, get_count(row, "max_running"));

		/* A range would also run the times that have no row. */
		if (get_bool(row, "before_gap"))
			flush_range(commands, schedule, &range, option);
	}

	flush_range(commands, schedule, &range, option);
}

json_t *
advice_list_repeats(const json_t *schedule, const json_t *ids, const char *option)
{
	json_t *request = copy_members(json_object(), schedule, "name queue");
	json_t *commands = json_array();
	json_t *reply, *try;
	json_auto_t *tries = json_object();
	const char *id;

	put_int(request, "history", CRON_ALL_ROWS);
	cli_try("schedule.list", request, NULL, NULL, &reply);
	json_auto_t *listed = json_incref(get_element(reply, "items", 0));

	cli_try("task.get", json_pack("{sO}", "ids", ids), on_try, tries, NULL);
	add_manual_runs(commands, listed, tries);
	add_scheduled_runs(commands, listed, tries, option);
	if (settings.quiet || settings.json)
		return commands;

	/* No command for the time of a row repeats the remaining tries. */
	json_object_foreach (tries, id, try) {
		const char *why = NULL;

		if (get_bool(try, "has_variables"))
			why = "it is a retry with its own variables";
		else if (get_time(listed, "zone_changed"))
			why = "its time has another date in the new time zone";
		if (why && get_string(try, "date"))
			cli_message("%s: no command is proposed for %s (%s): %s", get_string(schedule, "name"),
			    get_string(try, "date"), id, why);
	}
	return commands;
}

void
advice_print_commands(const json_t *commands)
{
	EACH_ITEM (command, commands) {
		/* The variables and arguments of a run are data, even if they mention zkq. They follow the queue. */
		const char *text = json_string_value(command);
		const char *rest = strstr(text, " -Q ");

		assert(rest);
		char *start = xstrndup(text, (size_t)(rest - text));

		print_format(stderr, "  %s%s\n", print_advice(start), rest);
		free(start);
	}
}

/* ---- changes ---- */

static void
report_old_runs(const json_t *reply, bool dry_run)
{
	const json_t *ids = json_object_get(reply, "unfinished");
	const size_t count = json_array_size(ids);
	const char *name = get_string(reply, "name");

	if (count == 0)
		return;
	if (dry_run) {
		cli_message("%s: %zu unfinished run%s would keep the old definition", name, count,
		    plural((int64_t)count));
		return;
	}

	/* The runs of a stored job may have done a part of their work, so the user has to decide about each. */
	const bool is_stored_job = cron_is_stored_job(json_object_get(reply, "schedule"));
	json_auto_t *commands = is_stored_job ? json_array() : advice_list_repeats(reply, ids, "--replace");

	cli_message("%s: %zu unfinished %s the old definition; %s", name, count,
	    count == 1 ? "run still has" : "runs still have",
	    print_advice(json_array_size(commands) ? "to start again with the new one:" : "see 'zkq cron show'"));
	advice_print_commands(commands);
}

static void
report_lost_day(const json_t *reply, const json_t *day, bool dry_run)
{
	const char *name = get_string(reply, "name");
	const char *date = get_string(day, "date");
	json_auto_t *words = make_command(reply);

	if (dry_run) {
		cli_message("%s: the new times would leave %s without a run", name, date);
		return;
	}

	if (get_string(day, "scheduled_time"))
		add_date(words, reply, get_string(day, "scheduled_time"), NULL);

	char *command = join_command(words);

	cli_message("%s: the new times leave %s without a run; to run it: %s", name, date, print_advice(command));
	free(command);
}

void
advice_report_change(const json_t *reply, bool dry_run)
{
	char time[CRON_TEXT];

	if (settings.quiet)
		return;
	if (cron_clock(get_string(reply, "dropped_since"), time))
		cli_message(
		    "%s: the runs of the old schedule from %s (%s) until now %s caught up: there was no leader at "
		    "that time",
		    get_string(reply, "name"), time, get_string(reply, "dropped_zone"),
		    dry_run ? "would not be" : "are not");

	EACH_ITEM (day, json_object_get(reply, "days_without_run"))
		report_lost_day(reply, day, dry_run);
	report_old_runs(reply, dry_run);
}

/* ---- followers ---- */

void
advice_report_pair(const json_t *pair, const char *queue)
{
	const char *follower = get_string(pair, "follower");
	const char *source = get_string(pair, "source");
	const char *missing = get_string(pair, "first_missing");
	char next[CRON_TEXT] = "", first[CRON_TEXT] = "", last[CRON_TEXT] = "";

	cron_clock(get_string(pair, "scheduled_time"), next);
	cron_clock(get_string(pair, "first_needed"), first);
	cron_clock(get_string(pair, "last_needed"), last);
	if (strcmp(first, last) == 0)
		cli_message("%s follows %s: its run for %s will need that of %s for %s", follower, source, next, source,
		    last);
	else
		cli_message("%s follows %s: its run for %s will need those of %s from %s to %s", follower, source, next,
		    source, first, last);
	if (get_bool(pair, "has_former_times"))
		cli_message("%s will wait, because %s had other times during that period; check its runs, and then use "
			    "--ignore-follows as 'zkq cron show' proposes",
		    follower, source);
	if (!queue || !cron_clock(missing, first))
		return;

	json_auto_t *schedule = copy_members(json_pack("{ss ss}", "name", source, "queue", queue), pair, "zone");
	char *command = advice_format_run(schedule, missing, get_string(pair, "last_missing"));

	cli_message("%s will wait, because %s has not succeeded for %s; to catch up: %s", follower, source, first,
	    print_advice(command));
	free(command);
}
