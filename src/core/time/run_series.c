/* SPDX-License-Identifier: Apache-2.0 */
/*
 * run_series.c: joins and splits the series of successes of a schedule.
 */
#include "core/time/run_series.h"

const struct rec_series *
run_series_find(const struct rec_cursor *table, int64_t at_ms)
{
	for (int i = 0; i < table->series_count; i++)
		if (table->series[i].first_ms <= at_ms && at_ms <= table->series[i].last_ms)
			return &table->series[i];
	return NULL;
}

void
run_series_record(struct arena *arena, struct rec_cursor *table, const struct calendar *calendar,
    const struct rec_run *run)
{
	const int64_t at_ms = run->at_ms;

	if (!schedule_has_time(calendar, at_ms)) {
		/* A leader of 1.2.0 has not noted this change of the times. */
		if (schedule_is_frequent(&calendar->times))
			schedule_note_former_times(table, at_ms, at_ms);
		return;
	}
	const bool has_succeeded = run->state == STATE_DONE && !run->other_date;

	if (has_succeeded == (run_series_find(table, at_ms) != NULL))
		return;
	const int64_t before_ms = schedule_previous_ms(calendar, at_ms), after_ms = schedule_next_ms(calendar, at_ms);
	const struct rec_series *left = run_series_find(table, before_ms), *right = run_series_find(table, after_ms);
	struct rec_series *series = arena_alloc(arena, ((size_t)table->series_count + 2) * sizeof *series);
	int count = 0;

	for (int i = 0; i < table->series_count && table->series[i].last_ms < before_ms; i++)
		series[count++] = table->series[i];
	if (has_succeeded)
		series[count++] = (struct rec_series){ left ? left->first_ms : at_ms, right ? right->last_ms : at_ms };
	if (!has_succeeded && left)
		series[count++] = (struct rec_series){ left->first_ms, before_ms };
	if (!has_succeeded && right)
		series[count++] = (struct rec_series){ after_ms, right->last_ms };
	for (int i = 0; i < table->series_count; i++)
		if (table->series[i].first_ms > after_ms)
			series[count++] = table->series[i];
	table->series_count = count;
	table->series = series;
}

void
run_series_trim(struct rec_cursor *table)
{
	if (table->series_count <= RUN_SERIES_KEPT)
		return;
	table->series += table->series_count - RUN_SERIES_KEPT;
	table->series_count = RUN_SERIES_KEPT;
}
