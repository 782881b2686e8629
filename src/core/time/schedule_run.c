/* SPDX-License-Identifier: Apache-2.0 */
#include "core/time/schedule_run.h"

#include <assert.h>
#include <string.h>

#include "core/model/plan.h"
#include "core/time/schedule.h"

#define DUE_MAX (2 * SCHEDULE_RUN_CATCH_UP_MAX) /* instants looked at in one go: after a year that is not all */
#define QUEUE_FULL_RETRY_MS 1000

/* The new cursor begins as the old one, with a list of its own. */
static void
begin_cursor(struct arena *arena, const struct schedule_run_input *instants, struct schedule_run_decision *decided)
{
	struct rec_instant *last = arena_alloc(arena, INSTANTS_KEPT * sizeof *last);
	struct rec_cursor *cursor = &decided->cursor;

	*decided = (struct schedule_run_decision){ .next_ms = NEVER };
	if (instants->cursor)
		*cursor = *instants->cursor;
	if (cursor->last_count > INSTANTS_KEPT) {
		cursor->last += cursor->last_count - INSTANTS_KEPT;
		cursor->last_count = INSTANTS_KEPT;
	}
	if (cursor->last_count)
		memcpy(last, cursor->last, (size_t)cursor->last_count * sizeof *last);
	cursor->last = last;
}

static void
record_run(struct schedule_run_decision *decided, struct rec_instant run)
{
	struct rec_instant *last = (struct rec_instant *)decided->cursor.last; /* that of begin_cursor() */

	assert(decided->cursor.last_count >= 0 && decided->cursor.last_count <= INSTANTS_KEPT);
	if (decided->cursor.last_count == INSTANTS_KEPT)
		memmove(last, last + 1, (size_t)--decided->cursor.last_count * sizeof *last);
	last[decided->cursor.last_count++] = run;
	decided->changed = true;
}

static void
record_no_task(struct schedule_run_decision *decided, int64_t at_ms, enum no_task_reason reason, const char *why)
{
	record_run(decided, (struct rec_instant){ .at_ms = at_ms, .why = why, .reason = reason });
}

/* From when on instants count. */
static void
first_counted_time(const struct schedule_run_input *instants, struct schedule_run_decision *decided)
{
	struct rec_cursor *cursor = &decided->cursor;

	if (!instants->cursor || !schedule_continues(instants->schedule, instants->cursor)) {
		cursor->at_ms = instants->changed_ms;
		cursor->times = instants->schedule->times;
		cursor->zone = instants->schedule->zone;
		cursor->late_ms = 0;
		decided->changed = true;
	} else if (cursor->at_ms < instants->created_ms && instants->created_ms <= instants->now_ms) {
		/* of an earlier schedule of this name, which was deleted by hand */
		cursor->at_ms = instants->created_ms;
	}
	decided->ahead = cursor->at_ms > instants->now_ms + SCHEDULE_RUN_SET_BACK_MS;
	if (decided->ahead && instants->set_back) {
		cursor->at_ms = instants->now_ms;
		cursor->late_ms = 0;
		decided->ahead = false;
		record_no_task(decided, instants->now_ms, NO_TASK_CLOCK,
		    "the clock of the ZooKeeper servers was set back: it counts from here on");
	}
}

/*
 * How many of the due instants, from the first on, are too old to be caught up with. more: there are others behind
 * them.
 */
static int
count_late(const struct schedule_run_input *instants, const int64_t *due, int count, bool more, const char **why)
{
	int old = 0;

	assert(count > 0 && (!more || count == DUE_MAX));
	switch (instants->schedule->catch_up) {
	case CATCH_UP_NONE:
		*why = "it was more than a minute late";
		while (old < count && instants->now_ms - due[old] * 1000 > SCHEDULE_RUN_LATE_MS)
			old++;
		return old;
	case CATCH_UP_ALL:
		*why = "more than 1000 were late";
		return more                             ? count - SCHEDULE_RUN_CATCH_UP_MAX
		    : count > SCHEDULE_RUN_CATCH_UP_MAX ? count - SCHEDULE_RUN_CATCH_UP_MAX
							: 0;
	default:
		*why = "it was late, and the next one was due, too";
		return more ? count : count - 1;
	}
}

static const char *
still_lives(struct arena *arena, const struct task_id *id)
{
	return arena_printf(arena, "%s.%u.%s had not ended", id->queue, (unsigned)id->seg, id->token);
}

/*
 * Whether the schedule was paused before that instant, or while it waited for its turn. A pause made in the future is
 * an old one: the clock was set back.
 */
static bool
was_paused(const struct schedule_run_input *instants, const struct rec_cursor *cursor, int64_t at_s)
{
	const int64_t paused_ms = instants->paused_ms;

	return paused_ms &&
	    (at_s > paused_ms / 1000 || paused_ms > instants->now_ms + SCHEDULE_RUN_SKEW_MS ||
		(at_s <= cursor->late_ms / 1000 && paused_ms > cursor->late_ms));
}

static bool
is_expired(const struct schedule_run_input *instants, int64_t at_s)
{
	const int64_t within_ms = instants->schedule->start_within_ms;

	return within_ms && instants->now_ms >= at_s * 1000 + within_ms;
}

/* All late instants are to have a task, and no two tasks may run at once. */
static bool
runs_in_sequence(const struct rec_schedule *schedule)
{
	return schedule->catch_up == CATCH_UP_ALL && schedule->overlap != OVERLAP_ALLOW;
}

/*
 * Adds all due instants to the backlog (cursor.late_ms) if the oldest one is late, or if it arrived while a late task
 * was unfinished: the overlap policy must not skip instants because of a delay that catching up has caused. The backlog
 * ends with the first instant that can start on time. Returns whether an instant was added.
 */
static bool
extend_backlog(const struct schedule_run_input *instants, struct schedule_run_decision *decided, int64_t oldest_s,
    int64_t newest_s)
{
	struct rec_cursor *cursor = &decided->cursor;
	const bool late = instants->now_ms - oldest_s * 1000 >= SCHEDULE_RUN_ON_TIME_MS;
	const bool behind_late_task = instants->lives && cursor->at_ms <= cursor->late_ms;

	if (newest_s * 1000 <= cursor->late_ms || (!late && !behind_late_task))
		return false;
	cursor->late_ms = instants->now_ms;
	decided->changed = true;
	return true;
}

/* Whether the oldest due instant has to wait until the unfinished task has ended. */
static bool
waits_in_backlog(const struct schedule_run_input *instants, struct schedule_run_decision *decided, int64_t oldest_s,
    int64_t newest_s)
{
	const bool extended = extend_backlog(instants, decided, oldest_s, newest_s);

	if (!instants->lives || oldest_s * 1000 > decided->cursor.late_ms)
		return false;
	/* Each new instant replaces one task, or a task that never ends would stop the schedule. */
	return !extended || instants->schedule->overlap != OVERLAP_REPLACE || instants->blocked ||
	    is_expired(instants, oldest_s);
}

/* Whether the overlap policy allows a task for this instant that starts after the unfinished one. */
static bool
may_follow(const struct schedule_run_input *instants, int64_t at_s)
{
	assert(instants->lives);
	/* At most one task waits for its predecessor. */
	if (instants->blocked)
		return false;
	/* Never cancel a task in favor of one that is too late to start. */
	if (instants->schedule->overlap == OVERLAP_REPLACE)
		return !is_expired(instants, at_s);
	return instants->schedule->overlap == OVERLAP_QUEUE && instants->started;
}

/* Returns how many of the due instants are decided. All of them are paused, or none is. */
static int
decide_due(struct arena *arena, const struct schedule_run_input *instants, struct schedule_run_decision *decided,
    const int64_t *due, int count, bool more)
{
	struct rec_cursor *cursor = &decided->cursor;
	const char *why = instants->wrong;
	const bool paused = was_paused(instants, cursor, due[0]);
	const bool waits_for_room = instants->queue_full && instants->schedule->catch_up == CATCH_UP_ALL;
	enum no_task_reason reason = NO_TASK_LATE;
	int at = 0, missed = 0;

	assert(count > 0 && count <= DUE_MAX);
	if (!paused && instants->wrong && !waits_for_room) {
		missed = count;
		reason = instants->queue_full ? NO_TASK_QUEUE_FULL : NO_TASK_INVALID;
	} else if (!paused) {
		missed = count_late(instants, due, count, more, &why);
	}
	assert(missed >= 0 && missed <= count);
	for (; at < missed; at++)
		record_no_task(decided, due[at] * 1000, reason, why);
	cursor->missed += missed;
	cursor->missed_since += missed;
	decided->newly_missed = missed;
	if (missed)
		decided->last_missed = cursor->last[cursor->last_count - 1];
	if (at == count || (missed && more))
		return at;
	if (!paused && runs_in_sequence(instants->schedule) &&
	    waits_in_backlog(instants, decided, due[at], due[count - 1])) {
		const int64_t next_s = calendar_next(instants->times, instants->zone, instants->now_ms / 1000);

		decided->waits_until_ms = next_s == CALENDAR_NEVER ? NEVER : next_s * 1000;
		decided->next_ms = instants->now_ms + SCHEDULE_RUN_TURN_MS;
		return at;
	}
	if (!paused && waits_for_room) {
		decided->next_ms = instants->now_ms + QUEUE_FULL_RETRY_MS;
		return at;
	}
	const bool behind = instants->lives && may_follow(instants, due[at]);
	if (paused || (instants->lives && !behind && instants->schedule->overlap != OVERLAP_ALLOW)) {
		why = paused ? "the schedule was paused" : still_lives(arena, instants->lives);
		cursor->skipped += count - at;
		if (paused)
			cursor->paused_ms = due[count - 1] * 1000;
		for (; at < count; at++)
			record_no_task(decided, due[at] * 1000, paused ? NO_TASK_PAUSED : NO_TASK_OVERLAP, why);
		return at;
	}
	/* One decision creates at most one task. */
	assert(at < count && decided->made_ms == 0);
	const struct task_id *id = &instants->next;
	const char *id_text = arena_printf(arena, "%s.%u.%s", id->queue, (unsigned)id->seg, id->token);
	record_run(decided, (struct rec_instant){ .at_ms = due[at] * 1000, .id = id_text });
	decided->made_ms = due[at] * 1000;
	decided->missed = cursor->missed_since;
	cursor->before = behind ? *instants->lives : (struct task_id){ 0 };
	cursor->id = *id;
	cursor->made++;
	cursor->missed_since = 0;
	return at + 1;
}

void
schedule_run_decide(struct arena *arena, const struct schedule_run_input *instants,
    struct schedule_run_decision *decided)
{
	int64_t *due = arena_alloc(arena, DUE_MAX * sizeof *due), next_s;
	const int64_t now_s = instants->now_ms / 1000;
	int count = 0, done;

	begin_cursor(arena, instants, decided);
	first_counted_time(instants, decided);
	next_s = calendar_next(instants->times, instants->zone, decided->cursor.at_ms / 1000);
	/* Those before a pause are settled first, by themselves. */
	const bool paused = was_paused(instants, &decided->cursor, next_s);
	while (count < DUE_MAX && next_s <= now_s && was_paused(instants, &decided->cursor, next_s) == paused) {
		due[count++] = next_s;
		next_s = calendar_next(instants->times, instants->zone, next_s);
	}
	if (count) {
		done = decide_due(arena, instants, decided, due, count,
		    next_s <= now_s && was_paused(instants, &decided->cursor, next_s) == paused);
		assert(done >= 0 && done <= count);
		if (done)
			decided->cursor.at_ms = due[done - 1] * 1000;
		next_s = done < count ? due[done] : next_s;
	}
	if (decided->ahead)
		decided->next_ms = instants->now_ms + SCHEDULE_RUN_LATE_MS;
	else if (decided->next_ms == NEVER && next_s != CALENDAR_NEVER)
		decided->next_ms = next_s * 1000;
}

void
schedule_run_copy(struct arena *arena, const struct rec_cursor *cursor, struct rec_cursor *copy)
{
	struct rec_instant *last = arena_alloc(arena, ((size_t)cursor->last_count + 1) * sizeof *last);

	*copy = *cursor;
	copy->times = arena_string(arena, cursor->times);
	copy->zone = arena_string(arena, cursor->zone);
	copy->last = last;
	for (int i = 0; i < cursor->last_count; i++)
		last[i] = (struct rec_instant){ cursor->last[i].at_ms, arena_string(arena, cursor->last[i].id),
			arena_string(arena, cursor->last[i].why), cursor->last[i].reason };
}
