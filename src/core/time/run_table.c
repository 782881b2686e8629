/* SPDX-License-Identifier: Apache-2.0 */
/*
 * run_table.c: the rules R1 to R3 and R6 of "Runs" in PROTOCOL.md.
 */
#include "core/time/run_table.h"

#include <string.h>
#include <sys/param.h>

#include "core/model/plan.h"

#define DAY_SECONDS 86400
#define DISPLACED_MAX_MS (2 * (RUN_TIMES_KEPT + RUNS_KEPT)) /* by all manual rows that a table can have */
#define LIVE_MAX (2 * BACKFILL_WIDTH_MAX)                   /* bounds the cursor if overlapping runs never end */
#define OLD_NEEDED_KEPT 2000    /* old times that followers wait for: five of the largest backfills */
#define OLD_INCOMPLETE_KEPT 400 /* incomplete times that are remembered beyond RUN_TIMES_KEPT */

/* Returns a copy of an array with space for room elements. */
static void *
copy_array(struct arena *arena, const void *array, int count, int room, size_t size)
{
	void *copy = arena_alloc(arena, (size_t)room * size);

	return count ? memcpy(copy, array, (size_t)count * size) : copy;
}

struct rec_cursor
run_table_copy(struct arena *arena, const struct rec_cursor *table)
{
	struct rec_cursor copy = table ? *table : (struct rec_cursor){ 0 };

	copy.times = arena_string(arena, copy.times);
	copy.zone = arena_string(arena, copy.zone);
	copy.rule = arena_string(arena, copy.rule);
	copy.run_room = copy.run_count + 1;
	copy.runs = copy_array(arena, copy.runs, copy.run_count, copy.run_room, sizeof *copy.runs);
	copy.live = copy_array(arena, copy.live, copy.live_count, copy.live_count + 1, sizeof *copy.live);
	for (struct rec_run *run = copy.runs; run < copy.runs + copy.run_count; run++) {
		run->id = arena_string(arena, run->id);
		run->why = arena_string(arena, run->why);
	}
	return copy;
}

/* ---- queries ---- */

/* Returns the number of rows before a time. */
static int
count_before(const struct rec_cursor *table, int64_t at_ms)
{
	int low = 0, high = table->run_count;

	while (low < high) {
		const int middle = (low + high) / 2;

		if (table->runs[middle].at_ms < at_ms)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

struct rec_run *
run_table_find(const struct rec_cursor *table, int64_t at_ms)
{
	const int index = count_before(table, at_ms);

	return index < table->run_count && table->runs[index].at_ms == at_ms ? &table->runs[index] : NULL;
}

int64_t
run_table_row_time(const struct rec_cursor *table, const struct turn *turn)
{
	int64_t at_ms = turn->at_ms;

	if (turn->trigger != RUN_MANUAL)
		return at_ms;
	/* The rows that have displaced it may have been dropped since. */
	for (int i = count_before(table, at_ms); turn->variant && i < count_before(table, at_ms + DISPLACED_MAX_MS);
	     i++)
		if (table->runs[i].variant == turn->variant)
			return table->runs[i].at_ms;
	for (const struct rec_run *run; (run = run_table_find(table, at_ms)) && run->variant != turn->variant;)
		at_ms += 2; /* an odd number is never a scheduled time */
	return at_ms;
}

const struct rec_try *
run_table_find_live(const struct rec_cursor *table, int64_t at_ms)
{
	for (int i = table->live_count - 1; i >= 0; i--)
		if (table->live[i].at_ms == at_ms)
			return &table->live[i];
	return NULL;
}

const struct rec_try *
run_table_find_token(const struct rec_cursor *table, const char *token)
{
	for (int i = 0; i < table->live_count; i++)
		if (strcmp(table->live[i].id.token, token) == 0)
			return &table->live[i];
	return NULL;
}

const struct rec_run *
run_table_open_failure(const struct rec_cursor *table, int64_t variant)
{
	for (int i = table->run_count - 1; i >= 0; i--)
		if (table->runs[i].open && table->runs[i].variant == variant)
			return &table->runs[i];
	return NULL;
}

const struct rec_run *
run_table_oldest_waiting(const struct rec_cursor *table)
{
	for (int i = 0; i < table->run_count; i++)
		if (table->runs[i].reason == NO_TASK_WAITING)
			return &table->runs[i];
	return NULL;
}

bool
run_table_has_forgotten(const struct rec_cursor *table, int64_t at_ms)
{
	return at_ms <= table->forgotten_ms && !run_table_find(table, at_ms) && !run_table_find_live(table, at_ms);
}

bool
run_table_excludes(const struct rec_cursor *table, int64_t at_ms)
{
	return at_ms > MAX(table->since_ms, table->forgotten_ms) && at_ms <= table->at_ms &&
	    !run_table_find(table, at_ms);
}

int64_t
run_table_latest_time(const struct rec_cursor *table, const struct calendar *calendar, int64_t at_ms)
{
	const int64_t latest_ms = calendar_latest(&calendar->times, &calendar->zone, at_ms / 1000) * 1000;

	if (!run_table_excludes(table, latest_ms))
		return latest_ms;
	for (int i = count_before(table, at_ms + 1) - 1; i >= 0; i--)
		if (table->runs[i].trigger != RUN_MANUAL && table->runs[i].at_ms > table->forgotten_ms)
			return table->runs[i].at_ms;
	return latest_ms;
}

bool
run_table_expects_regular_run(const struct rec_cursor *table, int64_t at_ms)
{
	const struct rec_run *run = run_table_find(table, at_ms);

	return run ? run->reason == NO_TASK_WAITING : at_ms > table->at_ms;
}

static bool
is_miss(enum no_task_reason reason)
{
	return reason == NO_TASK_LATE || reason == NO_TASK_QUEUE_FULL || reason == NO_TASK_INVALID;
}

bool
run_is_failed_or_missed(const struct rec_run *run)
{
	return is_miss(run->reason) || task_state_is_failure(run->state);
}

/* Returns whether the row holds up a follower even if it is not that of the latest time. */
static bool
is_incomplete(const struct rec_cursor *table, const struct rec_run *run)
{
	if (run->trigger == RUN_MANUAL)
		return false;
	return run_is_failed_or_missed(run) || run->reason == NO_TASK_WAITING || run_table_find_live(table, run->at_ms);
}

static bool
has_details(const struct rec_run *run)
{
	return run->id || run->why;
}

static bool
is_gap(const struct rec_cursor *table, const struct rec_run *run)
{
	if (run->trigger == RUN_MANUAL || run->at_ms <= table->zone_changed_ms ||
	    run_table_find_live(table, run->at_ms))
		return false;
	if (run->reason)
		return run->reason != NO_TASK_WAITING;
	return run->state != STATE_DONE && run->state != STATE_WAITING;
}

int
run_table_count_gaps(const struct rec_cursor *table)
{
	int count = 0, times = 0;

	for (int i = table->run_count - 1; i >= 0; i--) {
		const struct rec_run *run = &table->runs[i];

		if (times < RUN_TIMES_KEPT || has_details(run))
			count += is_gap(table, run);
		times += run->trigger != RUN_MANUAL;
	}
	return count;
}

/* ---- changes ---- */

/* Adds a row, or replaces that of the same time. */
static void
put_row(struct arena *arena, struct rec_cursor *table, struct rec_run run)
{
	const int index = count_before(table, run.at_ms);

	if (!run_table_find(table, run.at_ms)) {
		if (table->run_count == table->run_room) {
			table->run_room *= 2;
			table->runs = copy_array(arena, table->runs, table->run_count, table->run_room, sizeof run);
		}
		memmove(&table->runs[index + 1], &table->runs[index],
		    (size_t)(table->run_count++ - index) * sizeof run);
	}
	table->runs[index] = run;
}

static struct rec_run
describe_try(struct arena *arena, const struct rec_try *try)
{
	return (struct rec_run){ .at_ms = try->at_ms,
		.id = task_id_format(arena, &try->id),
		.trigger = try->trigger,
		.variant = try->variant };
}

static void
remove_live(struct rec_cursor *table, int index)
{
	memmove(&table->live[index], &table->live[index + 1],
	    (size_t)(--table->live_count - index) * sizeof *table->live);
}

void
run_table_add_no_task(struct arena *arena, struct rec_cursor *table, int64_t at_ms, enum no_task_reason reason,
    const char *why)
{
	const struct rec_run *old = run_table_find(table, at_ms);

	if (old && !old->reason)
		return;
	put_row(arena, table,
	    (struct rec_run){ .at_ms = at_ms,
		.why = why,
		.reason = reason,
		.trigger = at_ms % 1000 ? RUN_MANUAL : RUN_REGULAR,
		.open = is_miss(reason) });
}

void
run_table_ensure_row(struct arena *arena, struct rec_cursor *table, int64_t at_ms, enum task_state state)
{
	if (!run_table_find(table, at_ms))
		put_row(arena, table,
		    (struct rec_run){ at_ms, .state = state, .trigger = at_ms % 1000 ? RUN_MANUAL : RUN_REGULAR });
}

void
run_table_start_try(struct arena *arena, struct rec_cursor *table, const struct rec_try *try)
{
	const struct rec_run *old = run_table_find(table, try->at_ms);

	/* An outcome stays until the try has one of its own. */
	if (!old || (old->reason && !is_miss(old->reason)))
		put_row(arena, table, describe_try(arena, try));
	for (int i = 0; i < table->live_count && table->live_count >= LIVE_MAX; i++)
		if (!table->live[i].by_user)
			remove_live(table, i);
	table->live = copy_array(arena, table->live, table->live_count, table->live_count + 1, sizeof *try);
	table->live[table->live_count++] = *try;
}

/* Returns whether a row is for the schedule's usual work, which any later run of that kind does too. */
static bool
is_routine(const struct rec_run *run)
{
	return run->trigger != RUN_DATED && !run->variant;
}

/* With overlapping runs, a regular run can fail after a later one has succeeded. */
static bool
has_later_success(const struct rec_cursor *table, int64_t at_ms)
{
	for (int i = count_before(table, at_ms + 1); i < table->run_count; i++)
		if (table->runs[i].state == STATE_DONE && table->runs[i].id && is_routine(&table->runs[i]))
			return true;
	return false;
}

static void
record_success(struct rec_cursor *table, const struct rec_try *try, int64_t ended_ms)
{
	if (try->variant) {
		for (int i = 0; i < table->run_count; i++)
			table->runs[i].open &= table->runs[i].variant != try->variant;
		return;
	}
	for (struct rec_run *run = table->runs; try->trigger != RUN_DATED && run->at_ms < try->at_ms; run++)
		run->open &= !is_routine(run);
	if (!try->by_user || try->trigger == RUN_MANUAL || try->at_ms >= table->at_ms)
		table->done_ms = MAX(table->done_ms, ended_ms);
}

void
run_table_end_try(struct arena *arena, struct rec_cursor *table, const char *token, enum task_state state,
    int64_t ended_ms)
{
	const struct rec_try *live = run_table_find_token(table, token);

	if (!live)
		return;
	const struct rec_try try = *live;
	const struct rec_run *old = run_table_find(table, try.at_ms);
	const bool failed = task_state_is_failure(state);
	struct rec_run run = describe_try(arena, &try);

	remove_live(table, (int)(live - table->live));
	if (state != STATE_DONE && !failed && old && run_is_failed_or_missed(old))
		return;
	run.state = state;
	run.ended_ms = ended_ms;
	run.open = failed && (try.by_user || !has_later_success(table, try.at_ms));
	put_row(arena, table, run);
	if (state == STATE_DONE)
		record_success(table, &try, ended_ms);
}

void
run_table_dismiss(struct rec_cursor *table, struct rec_run *run)
{
	/* The earlier failures without an id cannot be dismissed by themselves. */
	for (struct rec_run *earlier = table->runs; is_routine(run) && earlier < run; earlier++)
		earlier->open &= earlier->id != NULL;
	run->open = false;
}

/* ---- limits ---- */

static int64_t
written_ms(const struct rec_run *run)
{
	return MAX(run->at_ms, run->ended_ms);
}

/* Returns the row whose details are to be dropped next, or NULL. A user needs the id of a failure to end it. */
static struct rec_run *
find_excess_details(struct rec_cursor *table)
{
	struct rec_run *oldest = NULL, *oldest_failure = NULL;
	int count = 0, failures = 0;
	bool has_regular_failure = false;

	for (int i = table->run_count - 1; i >= 0; i--) {
		struct rec_run *run = &table->runs[i];
		const bool needed = run->open && run->id && (!is_routine(run) || !has_regular_failure);
		struct rec_run **choice = needed ? &oldest_failure : &oldest;

		if (!has_details(run))
			continue;
		has_regular_failure |= needed && is_routine(run);
		failures += needed;
		count += !needed;
		if (!*choice || written_ms(run) <= written_ms(*choice))
			*choice = run;
	}
	if (failures > RUN_TIMES_KEPT)
		return oldest_failure;
	return count > RUNS_KEPT ? oldest : NULL;
}

/* Drops the old rows without details, except the needed ones and the latest incomplete_kept incomplete ones. */
static void
drop_old_rows(struct rec_cursor *table, const bool *is_needed, int incomplete_kept)
{
	int times = 0, old_incomplete = 0, old_needed = 0, first_kept = table->run_count;

	for (int i = table->run_count - 1; i >= 0; i--) {
		const struct rec_run *run = &table->runs[i];
		const bool is_scheduled = run->trigger != RUN_MANUAL;
		bool keep = has_details(run) || (is_scheduled && times < RUN_TIMES_KEPT);

		/* Dropping such a row would end the wait of a follower. */
		if (!keep && is_incomplete(table, run) && old_incomplete < incomplete_kept) {
			keep = true;
			old_incomplete++;
		}
		/* Without such a row, the wait would never end. */
		if (!keep && is_scheduled && is_needed && is_needed[i] && old_needed < OLD_NEEDED_KEPT) {
			keep = true;
			old_needed++;
		}
		if (keep)
			table->runs[--first_kept] = *run;
		else if (is_scheduled)
			table->forgotten_ms = MAX(table->forgotten_ms, run->at_ms);
		times += is_scheduled;
	}
	table->run_count -= first_kept;
	memmove(table->runs, &table->runs[first_kept], (size_t)table->run_count * sizeof *table->runs);
}

void
run_table_trim(struct rec_cursor *table, const bool *is_needed)
{
	for (struct rec_run *run; (run = find_excess_details(table));)
		run->id = run->why = NULL;
	drop_old_rows(table, is_needed, OLD_INCOMPLETE_KEPT);
}

void
run_table_hide_old_rows(struct rec_cursor *table)
{
	drop_old_rows(table, NULL, 0);
}

/* ---- following ---- */

/* Returns the first time of the calendar after at_ms, or NEVER. */
static int64_t
next_time(const struct calendar *calendar, int64_t at_ms)
{
	const int64_t next_s = calendar_next(&calendar->times, &calendar->zone, at_ms / 1000);

	return next_s == CALENDAR_NEVER ? NEVER : next_s * 1000;
}

/* Returns the last time of the calendar that is not after at_ms, or 0. */
static int64_t
latest_time(const struct calendar *calendar, int64_t at_ms)
{
	return calendar_latest(&calendar->times, &calendar->zone, at_ms / 1000) * 1000;
}

static int64_t
local_day(const struct calendar *calendar, int64_t at_ms)
{
	return (at_ms / 1000 + zone_at(&calendar->zone, at_ms / 1000).offset_s) / DAY_SECONDS;
}

static bool
is_only_time_of_day(const struct calendar *calendar, int64_t at_ms)
{
	const int64_t day = local_day(calendar, at_ms);
	const int64_t next_ms = next_time(calendar, at_ms);

	if (next_ms != NEVER && local_day(calendar, next_ms) == day)
		return false;
	return local_day(calendar, latest_time(calendar, at_ms - 1)) != day;
}

/*
 * Returns the time that a follower's run at at_ms needs in place of needed_ms, which precedes the creation of the
 * followed schedule and has no try. A backfill may have run it before the times were changed.
 */
static int64_t
find_former_time(const struct followed *followed, int64_t needed_ms, int64_t at_ms)
{
	const struct rec_cursor *table = followed->table;
	const int64_t day = local_day(followed->calendar, needed_ms);
	const bool is_only_time = is_only_time_of_day(followed->calendar, needed_ms);
	const int64_t longest_day_ms = 2000LL * DAY_SECONDS; /* a bound for any change of the clocks */

	for (int i = count_before(table, at_ms + longest_day_ms) - 1; i >= 0; i--) {
		const struct rec_run *run = &table->runs[i];

		if (run->at_ms <= MAX(table->zone_changed_ms, needed_ms - longest_day_ms))
			break;
		if (run->trigger == RUN_MANUAL)
			continue;
		if (run->at_ms > needed_ms && run->at_ms <= at_ms)
			return run->at_ms;
		if (is_only_time && local_day(followed->calendar, run->at_ms) == day)
			return run->at_ms;
	}
	return needed_ms;
}

int64_t
followed_needed_ms(const struct followed *followed, int64_t at_ms)
{
	if (!followed->table)
		return 0;
	int64_t needed_ms = run_table_latest_time(followed->table, followed->calendar, at_ms);

	if (needed_ms && needed_ms <= followed->table->since_ms && !run_table_find(followed->table, needed_ms) &&
	    !followed_has_waiting_try(followed, needed_ms))
		needed_ms = find_former_time(followed, needed_ms, at_ms);

	/* A try for a time that a change of the times has left out gets its row only when it is admitted. */
	for (int i = 0; i < followed->waiting_count; i++) {
		const int64_t waiting_ms = followed->waiting_ms[i];

		if (waiting_ms > needed_ms && waiting_ms <= at_ms && !run_table_find(followed->table, waiting_ms))
			needed_ms = waiting_ms;
	}
	return needed_ms;
}

bool
followed_has_waiting_try(const struct followed *followed, int64_t at_ms)
{
	for (int i = 0; i < followed->waiting_count; i++)
		if (followed->waiting_ms[i] == at_ms)
			return true;
	return false;
}

/* Returns the scheduled time before at_ms. */
static int64_t
find_previous_time(const struct rec_cursor *table, const struct calendar *calendar, int64_t at_ms)
{
	const int64_t previous_ms = run_table_latest_time(table, calendar, at_ms - 1);

	if (previous_ms > table->since_ms)
		return previous_ms;
	/* The row of a backfill from before the creation of the schedule can be any number of times ago. */
	return latest_time(calendar, at_ms - 1);
}

/* Returns the first time after after_ms that is failed, missed, waiting or running, but at most limit_ms. */
static int64_t
find_incomplete_time(const struct followed *followed, int64_t after_ms, int64_t limit_ms)
{
	const struct rec_cursor *table = followed->table;
	int64_t first_ms = limit_ms;

	for (int i = 0; i < followed->waiting_count; i++)
		if (followed->waiting_ms[i] > after_ms)
			first_ms = MIN(first_ms, followed->waiting_ms[i]);
	for (int i = count_before(table, after_ms + 1); i < table->run_count && table->runs[i].at_ms < first_ms; i++)
		if (is_incomplete(table, &table->runs[i]))
			return table->runs[i].at_ms;
	return first_ms;
}

/* Returns the first time after after_ms that no backfill has included, but at most limit_ms. */
static int64_t
find_unrequested_time(const struct followed *followed, int64_t after_ms, int64_t limit_ms)
{
	const struct rec_cursor *table = followed->table;

	/* If the rows have former times, the calendar does not show which ones are missing. */
	for (int i = count_before(table, after_ms + 1); i < count_before(table, limit_ms + 1); i++)
		if (next_time(followed->calendar, table->runs[i].at_ms - 1) != table->runs[i].at_ms)
			return limit_ms;

	int64_t at_ms = next_time(followed->calendar, MAX(after_ms, table->forgotten_ms));
	while (at_ms < limit_ms && run_table_find(table, at_ms))
		at_ms = next_time(followed->calendar, at_ms);
	return MIN(at_ms, limit_ms);
}

/*
 * Returns whether a later success makes up for a needed time that was skipped for overlap. previous_ms and next_ms are
 * the adjacent times of the follower. If the schedules run in pairs, the later run has done the work of another day.
 */
static bool
has_substitute(const struct followed *followed, int64_t needed_ms, int64_t previous_ms, int64_t next_ms)
{
	const struct rec_cursor *table = followed->table;

	if (next_ms == NEVER || run_table_latest_time(table, followed->calendar, needed_ms - 1) <= previous_ms)
		return false;

	const int end = count_before(table, followed_needed_ms(followed, next_ms));
	for (int i = count_before(table, needed_ms); i < end; i++)
		if (table->runs[i].trigger != RUN_MANUAL && table->runs[i].state == STATE_DONE)
			return true;
	return false;
}

int64_t
followed_find_obstacle(const struct followed *followed, const struct rec_cursor *table, const struct calendar *calendar,
    int64_t at_ms)
{
	const int64_t needed_ms = followed_needed_ms(followed, at_ms);

	if (!needed_ms)
		return NEVER;
	const int64_t previous_ms = find_previous_time(table, calendar, at_ms);
	int64_t first_ms = find_incomplete_time(followed, previous_ms, needed_ms);

	/* This is for backfills: the first regular run must not wait for times that precede the followed schedule. */
	if (at_ms <= followed->table->since_ms)
		first_ms = MIN(first_ms, find_unrequested_time(followed, previous_ms, needed_ms));

	const struct rec_run *needed = run_table_find(followed->table, needed_ms);

	if (first_ms < needed_ms)
		return first_ms;
	if (!needed || run_table_find_live(followed->table, needed_ms) || followed_has_waiting_try(followed, needed_ms))
		return needed_ms;
	if (needed->reason == NO_TASK_OVERLAP &&
	    has_substitute(followed, needed_ms, previous_ms, next_time(calendar, at_ms)))
		return 0;
	return needed->state == STATE_DONE ? 0 : needed_ms;
}
