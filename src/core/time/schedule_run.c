/* SPDX-License-Identifier: Apache-2.0 */
/*
 * schedule_run.c: applies the catch-up and overlap policies of a schedule to its due runs.
 */
#include "core/time/schedule_run.h"

#include <assert.h>
#include <string.h>

#include "core/model/plan.h"
#include "core/time/schedule.h"

#define DUE_MAX (2 * SCHEDULE_RUN_CATCH_UP_MAX) /* runs per decision; a long outage needs several decisions */
#define QUEUE_FULL_RETRY_MS 1000

/* Initializes the decision with a copy of the old cursor, whose history is copied to a writable array. */
static void
begin_cursor(struct arena *arena, const struct schedule_run_input *input, struct schedule_run_decision *decision)
{
	struct rec_run *last = arena_alloc(arena, RUNS_KEPT * sizeof *last);
	struct rec_cursor *cursor = &decision->cursor;

	*decision = (struct schedule_run_decision){ .next_ms = NEVER };
	if (input->cursor)
		*cursor = *input->cursor;
	if (cursor->last_count > RUNS_KEPT) {
		cursor->last += cursor->last_count - RUNS_KEPT;
		cursor->last_count = RUNS_KEPT;
	}
	if (cursor->last_count)
		memcpy(last, cursor->last, (size_t)cursor->last_count * sizeof *last);
	cursor->last = last;
}

static void
record_run(struct schedule_run_decision *decision, struct rec_run run)
{
	struct rec_run *last = (struct rec_run *)decision->cursor.last; /* allocated by begin_cursor() */

	assert(decision->cursor.last_count >= 0 && decision->cursor.last_count <= RUNS_KEPT);
	if (decision->cursor.last_count == RUNS_KEPT)
		memmove(last, last + 1, (size_t)--decision->cursor.last_count * sizeof *last);
	last[decision->cursor.last_count++] = run;
	decision->changed = true;
}

static void
record_no_task(struct schedule_run_decision *decision, int64_t at_ms, enum no_task_reason reason, const char *why)
{
	record_run(decision, (struct rec_run){ .at_ms = at_ms, .why = why, .reason = reason });
}

/* Sets the time after which runs count, which is reset when the schedule has changed or the clock was set back. */
static void
set_start_time(const struct schedule_run_input *input, struct schedule_run_decision *decision)
{
	struct rec_cursor *cursor = &decision->cursor;

	if (!input->cursor || !schedule_continues(input->schedule, input->cursor)) {
		cursor->at_ms = input->changed_ms;
		cursor->times = input->schedule->times;
		cursor->zone = input->schedule->zone;
		cursor->late_ms = 0;
		decision->changed = true;
	} else if (cursor->at_ms < input->created_ms && input->created_ms <= input->now_ms) {
		/* The cursor is left over from an earlier schedule of this name, which was deleted by hand. */
		cursor->at_ms = input->created_ms;
	}
	decision->cursor_in_future = cursor->at_ms > input->now_ms + SCHEDULE_RUN_SET_BACK_MS;
	if (decision->cursor_in_future && input->set_back) {
		cursor->at_ms = input->now_ms;
		cursor->late_ms = 0;
		decision->cursor_in_future = false;
		record_no_task(decision, input->now_ms, NO_TASK_CLOCK,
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

static const char *
overlap_message(struct arena *arena, const struct task_id *id)
{
	return arena_printf(arena, "%s.%u.%s had not ended", id->queue, (unsigned)id->seg, id->token);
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
	int at = 0, missed = 0;

	assert(count > 0 && count <= DUE_MAX);
	if (!paused && input->error && !waits_for_room) {
		missed = count;
		reason = input->queue_full ? NO_TASK_QUEUE_FULL : NO_TASK_INVALID;
	} else if (!paused) {
		missed = count_late(input, due, count, more, &why);
	}
	assert(missed >= 0 && missed <= count);
	for (; at < missed; at++)
		record_no_task(decision, due[at] * 1000, reason, why);
	cursor->missed += missed;
	cursor->missed_since += missed;
	decision->newly_missed = missed;
	if (missed)
		decision->last_missed = cursor->last[cursor->last_count - 1];
	if (at == count || (missed && more))
		return at;
	if (!paused && runs_in_sequence(input->schedule) &&
	    waits_in_backlog(input, decision, due[at], due[count - 1])) {
		const int64_t next_s = calendar_next(input->times, input->zone, input->now_ms / 1000);

		decision->waits_until_ms = next_s == CALENDAR_NEVER ? NEVER : next_s * 1000;
		decision->next_ms = input->now_ms + SCHEDULE_RUN_TURN_MS;
		return at;
	}
	if (!paused && waits_for_room) {
		decision->next_ms = input->now_ms + QUEUE_FULL_RETRY_MS;
		return at;
	}
	const bool behind = input->live_task && may_follow(input, due[at]);
	if (paused || (input->live_task && !behind && input->schedule->overlap != OVERLAP_ALLOW)) {
		why = paused ? "the schedule was paused" : overlap_message(arena, input->live_task);
		cursor->skipped += count - at;
		if (paused)
			cursor->paused_ms = due[count - 1] * 1000;
		for (; at < count; at++)
			record_no_task(decision, due[at] * 1000, paused ? NO_TASK_PAUSED : NO_TASK_OVERLAP, why);
		return at;
	}
	/* One decision creates at most one task. */
	assert(at < count && decision->created_run_ms == 0);
	const struct task_id *id = &input->next;
	const char *id_text = arena_printf(arena, "%s.%u.%s", id->queue, (unsigned)id->seg, id->token);
	record_run(decision, (struct rec_run){ .at_ms = due[at] * 1000, .id = id_text });
	decision->created_run_ms = due[at] * 1000;
	decision->missed = cursor->missed_since;
	cursor->before = behind ? *input->live_task : (struct task_id){ 0 };
	cursor->id = *id;
	cursor->created++;
	cursor->missed_since = 0;
	return at + 1;
}

void
schedule_run_decide(struct arena *arena, const struct schedule_run_input *input, struct schedule_run_decision *decision)
{
	int64_t *due = arena_alloc(arena, DUE_MAX * sizeof *due), next_s;
	const int64_t now_s = input->now_ms / 1000;
	int count = 0, done;

	begin_cursor(arena, input, decision);
	set_start_time(input, decision);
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
}

void
schedule_run_copy(struct arena *arena, const struct rec_cursor *cursor, struct rec_cursor *copy)
{
	struct rec_run *last = arena_alloc(arena, ((size_t)cursor->last_count + 1) * sizeof *last);

	*copy = *cursor;
	copy->times = arena_string(arena, cursor->times);
	copy->zone = arena_string(arena, cursor->zone);
	copy->last = last;
	for (int i = 0; i < cursor->last_count; i++)
		last[i] = (struct rec_run){ cursor->last[i].at_ms, arena_string(arena, cursor->last[i].id),
			arena_string(arena, cursor->last[i].why), cursor->last[i].reason };
}
