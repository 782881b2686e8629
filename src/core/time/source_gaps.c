/* SPDX-License-Identifier: Apache-2.0 */
/*
 * source_gaps.c: walks through the times of a frequent source, and skips its series of successes.
 */
#include "core/time/source_gaps.h"

#include <string.h>
#include <sys/param.h>

#include "core/model/plan.h"
#include "core/model/start_rule.h"
#include "core/time/run_series.h"

/* ---- times ---- */

/* Returns the first time from at_ms on that has no recorded success, or any time after last_ms. */
static int64_t
skip_successes(const struct followed *followed, int64_t at_ms, int64_t last_ms)
{
	const struct rec_cursor *table = followed->table;

	for (; at_ms <= last_ms; at_ms = schedule_next_ms(followed->calendar, at_ms)) {
		const struct rec_series *series = run_series_find(table, at_ms);
		const int next = run_table_count_before(table, at_ms + 1);

		if (!run_table_has_success(table, at_ms))
			break;
		if (series)
			at_ms = MIN(series->last_ms, next < table->run_count ? table->runs[next].at_ms - 1 : NEVER);
	}
	return at_ms;
}

/* Returns the earliest time from first_ms on that has an unfinished try, or NEVER. */
static int64_t
find_unfinished(const struct followed *followed, int64_t first_ms)
{
	const struct rec_cursor *table = followed->table;
	int64_t at_ms = NEVER;

	for (int i = 0; i < followed->waiting_count; i++)
		if (followed->waiting_ms[i] >= first_ms)
			at_ms = MIN(at_ms, followed->waiting_ms[i]);
	for (int i = 0; i < table->live_count; i++)
		if (table->live[i].trigger != RUN_MANUAL && table->live[i].at_ms >= first_ms)
			at_ms = MIN(at_ms, table->live[i].at_ms);
	return at_ms;
}

int64_t
gaps_find_obstacle(const struct followed *followed, struct needed_times needed)
{
	const int64_t unfinished_ms = find_unfinished(followed, needed.first_ms);
	const int64_t at_ms = MIN(unfinished_ms, skip_successes(followed, needed.first_ms, needed.last_ms));

	return at_ms <= needed.last_ms ? at_ms : 0;
}

bool
gaps_is_pending(const struct followed *followed, int64_t at_ms)
{
	return run_table_expects_regular_run(followed->table, at_ms) || find_unfinished(followed, at_ms) == at_ms;
}

/* ---- lists ---- */

static struct gap_range
classify_gap(const struct rec_cursor *table, int64_t at_ms)
{
	struct gap_range range = { at_ms, at_ms, GAP_KNOWN, 1, false };

	if (run_table_excludes(table, at_ms))
		range.kind = GAP_UNLISTED;
	else if (run_table_is_unknown(table, at_ms))
		range.kind = GAP_UNKNOWN;
	return range;
}

static void
add_gap(struct gap_list *list, const struct followed *followed, int64_t at_ms)
{
	struct gap_range *last = list->is_joined ? &list->ranges[list->count - 1] : NULL;
	struct gap_range range = classify_gap(followed->table, at_ms);

	if (last && last->kind == range.kind && range.kind != GAP_UNLISTED && last->count < BACKFILL_TIMES_MAX &&
	    schedule_next_ms(followed->calendar, last->last_ms) == at_ms) {
		last->last_ms = at_ms;
		last->count++;
	} else if (list->count < list->most) {
		range.is_joined = list->is_joined;
		list->ranges[list->count++] = range;
		list->is_joined = true;
	} else {
		list->has_more = true;
	}
}

void
gaps_add(struct arena *arena, struct gap_list *list, const struct followed *followed, struct needed_times needed)
{
	const int64_t last_ms = MIN(needed.last_ms, followed->table->at_ms);
	const int64_t following_ms = list->examined_ms ? schedule_next_ms(followed->calendar, list->examined_ms) : 0;
	int64_t at_ms = MAX(needed.first_ms, following_ms);

	if (!list->ranges)
		list->ranges = arena_alloc(arena, (size_t)list->most * sizeof *list->ranges);
	list->is_joined = list->is_joined && skip_successes(followed, following_ms, at_ms - 1) >= at_ms;
	list->examined_ms = MAX(list->examined_ms, needed.last_ms);
	while (!list->has_more && (at_ms = skip_successes(followed, at_ms, last_ms)) <= last_ms) {
		if (!gaps_is_pending(followed, at_ms))
			add_gap(list, followed, at_ms);
		at_ms = schedule_next_ms(followed->calendar, at_ms);
	}
}

/* ---- texts ---- */

const char *
gaps_format(struct arena *arena, const struct gap_list *list, const struct zone *zone)
{
	const char *text = "";

	for (const struct gap_range *range = list->ranges; range < list->ranges + list->count; range++) {
		const char *date = schedule_date(arena, zone, range->first_ms);
		const char *last_date = schedule_date(arena, zone, range->last_ms);

		text = arena_printf(arena, "%s%s%s %s", text, text[0] ? ", " : "", date,
		    schedule_time_of_day(arena, zone, range->first_ms));
		if (range->count > 1)
			text = arena_printf(arena, "%s to %s%s", text,
			    strcmp(date, last_date) == 0 ? "" : arena_printf(arena, "%s ", last_date),
			    schedule_time_of_day(arena, zone, range->last_ms));
	}
	return list->has_more ? arena_printf(arena, "%s and later times", text) : text;
}

static bool
fits_one_backfill(const struct calendar *calendar, int64_t first_ms, int64_t last_ms)
{
	for (int count = 1; count < BACKFILL_TIMES_MAX && first_ms < last_ms; count++)
		first_ms = schedule_next_ms(calendar, first_ms);
	return first_ms >= last_ms;
}

/* A local time can occur twice. */
static const char *
format_utc(struct arena *arena, int64_t at_ms)
{
	return arena_printf(arena, "%.*sZ", (int)strlen("2026-12-24T02:30:00"), start_rule_time(arena, at_ms));
}

const char **
gaps_list_commands(struct arena *arena, const struct gap_list *list, const struct followed *followed)
{
	const char **commands = arena_alloc(arena, ((size_t)list->count + 1) * sizeof *commands);
	int count = 0;

	for (int i = 0; i < list->count; i++) {
		const struct gap_range *first = &list->ranges[i];
		const char *dates = format_utc(arena, first->first_ms);

		/* A backfill leaves out the successes and the unfinished times in between. */
		while (first->kind == GAP_KNOWN && i + 1 < list->count && list->ranges[i + 1].kind == GAP_KNOWN &&
		    list->ranges[i + 1].is_joined &&
		    fits_one_backfill(followed->calendar, first->first_ms, list->ranges[i + 1].last_ms))
			i++;
		if (first->kind != GAP_UNLISTED)
			dates = arena_printf(arena, "%s..%s", dates, format_utc(arena, list->ranges[i].last_ms));
		commands[count++] = arena_printf(arena, "zkq cron run %s -Q %s --date %s%s", followed->follows.name,
		    followed->queue, dates, first->kind == GAP_UNKNOWN ? " --again" : "");
	}
	commands[count] = NULL;
	return commands;
}
