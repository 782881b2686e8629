/* SPDX-License-Identifier: Apache-2.0 */
/*
 * schedule_run.c: applies the catch-up and overlap policies of a schedule to its due runs.
 */
#include "core/time/schedule_run.h"

#include <assert.h>
#include <sys/param.h>

#include "core/model/plan.h"
#include "core/time/overdue.h"

#define DUE_MAX (2 * SCHEDULE_RUN_CATCH_UP_MAX) /* runs per decision; a long outage needs several decisions */
#define QUEUE_FULL_RETRY_MS 1000

/* Sets the time after which runs count, which is reset when the schedule has changed or the clock was set back. */
static void
set_start_time(struct arena *arena, const struct schedule_run_input *input, struct schedule_run_decision *decision)
{
	struct rec_cursor *cursor = &decision->cursor;

	if (schedule_restart_cursor(input->schedule, input->changed_ms, input->has_waiting_tries, cursor)) {
		decision->changed = true;
	} else if (cursor->at_ms < input->created_ms && input->created_ms <= input->now_ms) {
		/* The cursor is left over from an earlier schedule of this name, which was deleted by hand. */
		cursor->at_ms = cursor->since_ms = input->created_ms;
	}
	decision->cursor_in_future = cursor->at_ms > input->now_ms + SCHEDULE_RUN_SET_BACK_MS;
	if (decision->cursor_in_future && input->set_back) {
		cursor->at_ms = input->now_ms;
		cursor->late_ms = 0;
		decision->cursor_in_future = false;
		decision->changed = true;
		run_table_add_no_task(arena, cursor, input->now_ms | 1, NO_TASK_CLOCK,
		    "the clock of the ZooKeeper servers was set back; the schedule continues from this time");
	}
}

/*
 * Returns how many of the oldest due runs the catch-up policy counts as missed, and sets *why. more is true if further
 * runs are due after those in the array.
 */
static int
count_late(const struct schedule_run_input *input, const int64_t *due, int count, bool more, const char **why)
{
	int old = 0;

	assert(count > 0 && (!more || count == DUE_MAX));
	switch (input->schedule->catch_up) {
	case CATCH_UP_NONE:
		*why = "the run was more than a minute late";
		while (old < count && input->now_ms - due[old] * 1000 > SCHEDULE_RUN_LATE_MS)
			old++;
		return old;
	case CATCH_UP_ALL:
		*why = "more than 1000 runs were late";
		return count > SCHEDULE_RUN_CATCH_UP_MAX ? count - SCHEDULE_RUN_CATCH_UP_MAX : 0;
	default:
		*why = "the run was late, and the next run was already due";
		return more ? count : count - 1;
	}
}

/*
 * Returns whether the run at at_s is skipped because of a pause: the schedule was paused before that run, or while the
 * run was late and waited for earlier ones. A pause dated in the future is an old one from before the clock was set
 * back.
 */
static bool
was_paused(const struct schedule_run_input *input, const struct rec_cursor *cursor, int64_t at_s)
{
	const int64_t paused_ms = input->paused_ms;
	const bool before_run = at_s > paused_ms / 1000;
	const bool in_future = paused_ms > input->now_ms + SCHEDULE_RUN_SKEW_MS;
	const bool during_backlog = at_s <= cursor->late_ms / 1000 && paused_ms > cursor->late_ms;

	return paused_ms && (before_run || in_future || during_backlog);
}

static bool
is_expired(const struct schedule_run_input *input, int64_t at_s)
{
	const int64_t within_ms = input->schedule->start_within_ms;

	return within_ms && input->now_ms >= at_s * 1000 + within_ms;
}

/* Returns whether every late run must get a task and no two tasks may run at once. */
static bool
runs_in_sequence(const struct rec_schedule *schedule)
{
	return schedule->catch_up == CATCH_UP_ALL && schedule->overlap != OVERLAP_ALLOW;
}

/*
 * The backlog is the runs up to cursor.late_ms, each of which waits for the previous task to end instead of being
 * skipped. Adds all due runs to it if the oldest one is late, or if it became due while a late task was unfinished: the
 * overlap policy must not skip runs because of a delay that catching up has caused. The backlog ends with the first run
 * that can start on time. Returns whether a run was added.
 */
static bool
extend_backlog(const struct schedule_run_input *input, struct schedule_run_decision *decision, int64_t oldest_s,
    int64_t newest_s)
{
	struct rec_cursor *cursor = &decision->cursor;
	const bool late = input->now_ms - oldest_s * 1000 >= SCHEDULE_RUN_ON_TIME_MS;
	const bool behind_late_task = input->live_task && cursor->at_ms <= cursor->late_ms;

	if (newest_s * 1000 <= cursor->late_ms || (!late && !behind_late_task))
		return false;
	cursor->late_ms = input->now_ms;
	decision->changed = true;
	return true;
}

/* Returns whether the oldest due run must wait until the unfinished task has ended. */
static bool
waits_in_backlog(const struct schedule_run_input *input, struct schedule_run_decision *decision, int64_t oldest_s,
    int64_t newest_s)
{
	const bool extended = extend_backlog(input, decision, oldest_s, newest_s);

	if (!input->live_task || oldest_s * 1000 > decision->cursor.late_ms)
		return false;
	/*
	 * With OVERLAP_REPLACE, whenever a new run becomes due, the oldest waiting run replaces the unfinished task.
	 * Otherwise a task that never ends would stop the schedule.
	 */
	return !extended || input->schedule->overlap != OVERLAP_REPLACE || input->blocked ||
	    is_expired(input, oldest_s);
}

/* Returns whether the overlap policy allows a task for this run that starts after the unfinished one. */
static bool
may_follow(const struct schedule_run_input *input, int64_t at_s)
{
	assert(input->live_task);
	/* At most one task waits for its predecessor. */
	if (input->blocked)
		return false;
	/* Never cancel a task in favor of one that is too late to start. */
	if (input->schedule->overlap == OVERLAP_REPLACE)
		return !is_expired(input, at_s);
	return input->schedule->overlap == OVERLAP_QUEUE && input->started;
}

/* Records that count times, in seconds, get no task. */
static void
add_no_tasks(struct arena *arena, struct schedule_run_decision *decision, const int64_t *due, int count,
    enum no_task_reason reason, const char *why)
{
	/* run_table_trim() would be slow to drop thousands of texts one at a time. */
	for (int i = 0; i < count; i++)
		run_table_add_no_task(arena, &decision->cursor, due[i] * 1000, reason,
		    i < count - RUNS_KEPT ? NULL : why);
	decision->changed |= count > 0;
}

/* Counts times as missed, so that they are reported. last is the latest of them. */
static void
count_missed(struct schedule_run_decision *decision, int count, struct rec_run last)
{
	decision->cursor.missed += count;
	decision->cursor.missed_since += count;
	decision->newly_missed += count;
	if (last.at_ms > decision->last_missed.at_ms)
		decision->last_missed = last;
}

/* Gives up the runs before end_ms that wait for the followed schedule. */
static void
miss_waiting_runs(struct arena *arena, const struct schedule_run_input *input, struct schedule_run_decision *decision,
    int64_t end_ms, const char *event)
{
	const struct calendar calendar = { *input->times, *input->zone };
	struct rec_cursor *cursor = &decision->cursor;

	for (int i = 0; i < cursor->run_count && cursor->runs[i].at_ms < end_ms; i++) {
		if (cursor->runs[i].reason != NO_TASK_WAITING)
			continue;
		const int64_t at_ms = cursor->runs[i].at_ms;
		const char *obstacle =
		    input->followed ? followed_describe_obstacle(arena, input->followed, &calendar, at_ms) : NULL;
		const char *why =
		    arena_printf(arena, "%s while it was waiting for %s", event, obstacle ? obstacle : "its turn");

		run_table_add_no_task(arena, cursor, at_ms, NO_TASK_LATE, why);
		cursor->skipped--;
		count_missed(decision, 1, cursor->runs[i]);
		decision->changed = true;
	}
}

void
schedule_run_miss_overtaken(struct arena *arena, const struct schedule_run_input *input,
    struct schedule_run_decision *decision)
{
	const struct rec_cursor *cursor = &decision->cursor;
	int64_t latest_ms = 0;

	for (int i = 0; i < cursor->live_count; i++)
		if (cursor->live[i].trigger != RUN_MANUAL)
			latest_ms = MAX(latest_ms, cursor->live[i].at_ms);
	miss_waiting_runs(arena, input, decision, latest_ms, "a later time ran");
}

/* A waiting run must not leave the table without a report. */
static void
miss_displaced_runs(struct arena *arena, const struct schedule_run_input *input, struct schedule_run_decision *decision)
{
	const struct rec_cursor *cursor = &decision->cursor;
	int index = cursor->run_count, times = 0;

	while (index > 0 && times < RUN_TIMES_KEPT)
		times += cursor->runs[--index].trigger != RUN_MANUAL;
	if (index > 0)
		miss_waiting_runs(arena, input, decision, cursor->runs[index].at_ms, "the table of runs filled up");
}

/* Applies start_within to the waiting runs, and plans a decision for the next of their deadlines. */
static void
expire_waiting_runs(struct arena *arena, const struct schedule_run_input *input, struct schedule_run_decision *decision)
{
	const struct rec_cursor *cursor = &decision->cursor;
	const int64_t within_ms = input->schedule->start_within_ms;

	if (!within_ms)
		return;
	miss_waiting_runs(arena, input, decision, input->now_ms - within_ms + 1, "its start deadline passed");
	for (int i = 0; i < cursor->run_count; i++)
		if (cursor->runs[i].reason == NO_TASK_WAITING)
			decision->next_ms = MIN(decision->next_ms, cursor->runs[i].at_ms + within_ms);
}

/* A decision creates at most one task. */
static void
create_run(struct arena *arena, const struct schedule_run_input *input, struct schedule_run_decision *decision,
    int64_t at_ms)
{
	struct rec_cursor *cursor = &decision->cursor;

	assert(decision->created_run_ms == 0);
	run_table_start_try(arena, cursor,
	    &(struct rec_try){ .id = input->next,
		.at_ms = at_ms,
		.admitted_ms = input->now_ms,
		.time_limit_ms = overdue_time_limit_ms(input->schedule) });
	schedule_run_miss_overtaken(arena, input, decision);
	decision->changed = true;
	decision->created_run_ms = at_ms;
	decision->missed = cursor->missed_since;
	decision->after = input->schedule->overlap == OVERLAP_ALLOW ? NULL : input->live_task;
	cursor->id = input->next;
	cursor->created++;
	cursor->missed_since = 0;
}

static bool
is_prevented_by_overlap(const struct schedule_run_input *input, int64_t at_s)
{
	return input->live_task && input->schedule->overlap != OVERLAP_ALLOW && !may_follow(input, at_s);
}

static void
skip_overlapping_runs(struct arena *arena, const struct schedule_run_input *input,
    struct schedule_run_decision *decision, const int64_t *due, int count)
{
	const char *why = arena_printf(arena, "%s had not ended", task_id_format(arena, input->live_task));
	const bool is_reported = input->schedule->reports_overlap && input->schedule->overlap == OVERLAP_SKIP;

	add_no_tasks(arena, decision, due, count, is_reported ? NO_TASK_OVERRUN : NO_TASK_OVERLAP, why);
	if (is_reported)
		count_missed(decision, count,
		    (struct rec_run){ .at_ms = due[count - 1] * 1000, .why = why, .reason = NO_TASK_OVERRUN });
	else
		decision->cursor.skipped += count;
}

static bool
waits_for_followed(const struct schedule_run_input *input, int64_t at_ms)
{
	if (!input->followed)
		return false;
	const struct calendar calendar = { *input->times, *input->zone };

	return followed_find_obstacle(input->followed, &calendar, at_ms) != 0;
}

static void
add_waiting_run(struct arena *arena, struct schedule_run_decision *decision, int64_t at_s)
{
	add_no_tasks(arena, decision, &at_s, 1, NO_TASK_WAITING, "waits for the schedule that it follows");
	decision->cursor.skipped++;
}

/* Returns the time of the oldest waiting run whose wait for the followed schedule is over, or 0. */
static int64_t
find_ready_run(const struct schedule_run_input *input, const struct rec_cursor *cursor)
{
	for (const struct rec_run *run = cursor->runs; run < cursor->runs + cursor->run_count; run++)
		if (run->reason == NO_TASK_WAITING && !waits_for_followed(input, run->at_ms))
			return run->at_ms;
	return 0;
}

static void
release_waiting_run(struct arena *arena, const struct schedule_run_input *input, struct schedule_run_decision *decision)
{
	const int64_t at_ms = find_ready_run(input, &decision->cursor);

	if (!at_ms)
		return;
	if (input->error) {
		decision->next_ms = MIN(decision->next_ms, input->now_ms + QUEUE_FULL_RETRY_MS);
	} else if (!is_prevented_by_overlap(input, at_ms / 1000)) {
		decision->cursor.skipped--;
		decision->next_ms = input->now_ms;
		create_run(arena, input, decision, at_ms);
	}
}

/* Waiting cannot close a gap, so the schedule is overdue at once. Clients learn that from the cursor. */
static void
note_held_run(const struct schedule_run_input *input, struct schedule_run_decision *decision)
{
	const struct calendar calendar = { *input->times, *input->zone };
	struct rec_cursor *cursor = &decision->cursor;

	for (const struct rec_run *run = cursor->runs; input->followed && run < cursor->runs + cursor->run_count;
	     run++) {
		if (run->reason != NO_TASK_WAITING)
			continue;
		if (run->at_ms == cursor->held_ms)
			return;
		if (followed_waits_for_gap(input->followed, &calendar, run->at_ms)) {
			cursor->held_ms = run->at_ms;
			decision->changed = true;
			return;
		}
	}
}

/*
 * Decides what happens at the count scheduled times in due (seconds since 1970), and returns how many were decided.
 * more is true if further runs are due. The caller ensures that a pause affects either all of them or none.
 */
static int
decide_due(struct arena *arena, const struct schedule_run_input *input, struct schedule_run_decision *decision,
    const int64_t *due, int count, bool more)
{
	struct rec_cursor *cursor = &decision->cursor;
	const char *why = input->error;
	const bool paused = was_paused(input, cursor, due[0]);
	const bool waits_for_room = input->queue_full && input->schedule->catch_up == CATCH_UP_ALL;
	enum no_task_reason reason = NO_TASK_LATE;
	int missed = 0;

	assert(count > 0 && count <= DUE_MAX);
	if (!paused && input->error && !waits_for_room) {
		missed = count;
		reason = input->queue_full ? NO_TASK_QUEUE_FULL : NO_TASK_INVALID;
	} else if (!paused) {
		missed = count_late(input, due, count, more, &why);
	}
	assert(missed >= 0 && missed <= count);
	add_no_tasks(arena, decision, due, missed, reason, why);
	if (missed)
		count_missed(decision, missed,
		    (struct rec_run){ .at_ms = due[missed - 1] * 1000, .why = why, .reason = reason });
	const int at = missed;

	if (at == count || (missed && more))
		return at;
	if (!paused && waits_for_followed(input, due[at] * 1000)) {
		add_waiting_run(arena, decision, due[at]);
		return at + 1;
	}
	if (!paused && runs_in_sequence(input->schedule) &&
	    waits_in_backlog(input, decision, due[at], due[count - 1])) {
		const int64_t next_s = calendar_next(input->times, input->zone, input->now_ms / 1000);

		decision->next_ms = next_s == CALENDAR_NEVER ? input->now_ms + SCHEDULE_RUN_LATE_MS : next_s * 1000;
		return at;
	}
	if (!paused && waits_for_room) {
		decision->next_ms = input->now_ms + QUEUE_FULL_RETRY_MS;
		return at;
	}
	if (paused) {
		cursor->skipped += count - at;
		cursor->paused_ms = due[count - 1] * 1000;
		add_no_tasks(arena, decision, &due[at], count - at, NO_TASK_PAUSED, "the schedule was paused");
		return count;
	}
	if (is_prevented_by_overlap(input, due[at])) {
		skip_overlapping_runs(arena, input, decision, &due[at], count - at);
		return count;
	}
	/* An earlier run that is ready goes first, or it would be missed. */
	if (find_ready_run(input, cursor))
		add_waiting_run(arena, decision, due[at]);
	else
		create_run(arena, input, decision, due[at] * 1000);
	return at + 1;
}

void
schedule_run_decide(struct arena *arena, const struct schedule_run_input *input, struct schedule_run_decision *decision)
{
	int64_t *due = arena_alloc(arena, DUE_MAX * sizeof *due), next_s;
	const int64_t now_s = input->now_ms / 1000;
	int count = 0, done;

	*decision = (struct schedule_run_decision){ .cursor = run_table_copy(arena, input->cursor), .next_ms = NEVER };
	set_start_time(arena, input, decision);
	next_s = calendar_next(input->times, input->zone, decision->cursor.at_ms / 1000);
	/* Runs before a pause and runs during it are decided in separate calls. */
	const bool paused = was_paused(input, &decision->cursor, next_s);
	while (count < DUE_MAX && next_s <= now_s && was_paused(input, &decision->cursor, next_s) == paused) {
		due[count++] = next_s;
		next_s = calendar_next(input->times, input->zone, next_s);
	}
	if (count) {
		done = decide_due(arena, input, decision, due, count,
		    next_s <= now_s && was_paused(input, &decision->cursor, next_s) == paused);
		assert(done >= 0 && done <= count);
		if (done)
			decision->cursor.at_ms = due[done - 1] * 1000;
		next_s = done < count ? due[done] : next_s;
	}
	if (decision->cursor_in_future)
		decision->next_ms = input->now_ms + SCHEDULE_RUN_LATE_MS;
	else if (decision->next_ms == NEVER && next_s != CALENDAR_NEVER)
		decision->next_ms = next_s * 1000;
	expire_waiting_runs(arena, input, decision);
	miss_displaced_runs(arena, input, decision);
	if (!decision->created_run_ms && !input->paused_ms)
		release_waiting_run(arena, input, decision);
	note_held_run(input, decision);
}
