/* SPDX-License-Identifier: Apache-2.0 */
/*
 * failure_streak.c: keeps a broken worker from consuming all tasks of a class.
 *
 * A worker on which these tasks fail has free slots sooner than the others, and would receive most of them. Only a
 * comparison with other workers shows whether the worker or the tasks are at fault; the time until the failure does
 * not. So after a few consecutive failures, the worker returns the tasks that it has not started and reports the
 * streak. The leader assigns them to workers that do better (core/placement/place.h). If there are none, the tasks come
 * back and run without delay. After a pause the worker is tried again.
 */
#include <string.h>

#include "core/worker/state.h"

#define SETTLED_MS 250     /* a task that has run this long has probably started successfully */
#define TRIAL_MAX_MS 10000 /* after a pause, one task runs alone for at most this long */
#define TRUST_MS 1000      /* for this long after a success, concurrent starts are not limited */
#define PAUSE_MS 30000     /* initial pause before a failing class is tried again; doubled each time */
#define PAUSE_MAX_MS (10 * 60 * 1000)
#define DECAY_SUCCESSES 32 /* the worst streak is halved after this many successes */

static bool
is_failing(const struct cached_class *class)
{
	return class->streak.failed >= streak_limit(class->streak.worst);
}

/*
 * Returns whether a successful task ran for less than half as long as the last failed one. That is weak evidence that
 * the problem is gone. Such successes therefore end a failure streak only if more of them occur in a row than the
 * streak has failures, as happens when merely a few tasks reach their time limit.
 */
static bool
is_inconclusive(const struct class_streak *streak, int64_t run_ms)
{
	return streak->run_ms >= SETTLED_MS && run_ms < streak->run_ms / 2;
}

static void
record_success(struct worker *worker, struct cached_class *class, int64_t run_ms)
{
	struct class_streak *streak = &class->streak;
	const bool inconclusive = is_inconclusive(streak, run_ms);

	if (inconclusive && streak->ignored < streak->failed) {
		streak->ignored++;
		return;
	}
	if (is_failing(class))
		plan_note(worker->plan, NOTICE, "worker %s: tasks of class %016llx of queue %s succeed here again",
		    worker->name, (unsigned long long)class->hash, class->queue);
	/*
	 * Raising worst to STREAK_MIN would turn the detection off (streak_limit()). A few short successes must not do
	 * that, so they raise it only by one.
	 */
	if (streak->failed > streak->worst)
		streak->worst = inconclusive ? streak->worst + 1 : streak->failed;
	streak->failed = streak->ignored = 0;
	streak->pause_ms = 0;
	streak->last_success_ms = worker->now_ms;
	if (streak->worst && ++streak->successes % DECAY_SUCCESSES == 0)
		streak->worst /= 2;
}

static void
return_claims(struct worker *worker, const struct cached_class *class)
{
	for (int i = 0; i < worker->claims.count; i++) {
		struct claim *claim = worker->claims.list[i];

		if (claim->class == class && (claim->state == CLAIM_SEEN || claim->state == CLAIM_READY))
			claim_set_finish_action(worker, claim, LEAVE_RETURN);
	}
}

static void
record_failure(struct worker *worker, struct cached_class *class)
{
	struct class_streak *streak = &class->streak;
	bool before = is_failing(class);

	streak->ignored = 0;
	if (streak->failed < STREAK_MAX)
		streak->failed++;
	if (before || !is_failing(class))
		return;
	streak->pause_ms = streak->pause_ms ? 2 * streak->pause_ms : PAUSE_MS;
	if (streak->pause_ms > PAUSE_MAX_MS)
		streak->pause_ms = PAUSE_MAX_MS;
	streak->again_ms = worker->now_ms + streak->pause_ms;
	plan_note(worker->plan, NOTE_WARNING,
	    "worker %s: %d tasks in a row of class %016llx of queue %s have failed; workers on which they "
	    "succeed are now preferred for such tasks",
	    worker->name, streak->failed, (unsigned long long)class->hash, class->queue);
	return_claims(worker, class);
}

static bool
is_failure(const struct outcome *outcome)
{
	return outcome->state == STATE_FAILED || outcome->state == STATE_TIMEOUT ||
	    outcome->reason_code == END_UNAVAILABLE;
}

bool
failure_streak_ended(struct worker *worker, const struct claim *claim)
{
	const struct outcome *outcome = &claim->outcome;
	const int64_t run_ms = (int64_t)(outcome->run_seconds * 1000);

	if (!claim->class || !outcome->started_wall_ms || payload_of(claim)->noop)
		return true;
	if (outcome->state == STATE_DONE)
		record_success(worker, claim->class, run_ms);
	if (outcome->state == STATE_DONE || !is_failure(outcome))
		return true;
	bool known = is_failing(claim->class);
	claim->class->streak.run_ms = run_ms;
	record_failure(worker, claim->class);
	return known || claim->class->streak.run_ms >= PREFETCH_WORK_MS;
}

/*
 * Returns how long a task must run before the number of starting tasks of its class is no longer limited. A trial task
 * after a pause must run longer than the last failed task did.
 */
static int64_t
settle_time_ms(const struct class_streak *streak)
{
	const int64_t trial_ms = streak->pause_ms ? SETTLED_MS + 2 * streak->run_ms : SETTLED_MS;

	return trial_ms < TRIAL_MAX_MS ? trial_ms : TRIAL_MAX_MS;
}

/*
 * Limits concurrent starts, so that a broken worker fails few tasks. Until a task of the class has succeeded or run for
 * a while, at most STREAK_MIN may have just started or failed in a row, but one may always run.
 */
bool
failure_streak_may_start(struct worker *worker, const struct claim *wanted)
{
	const struct cached_class *class = wanted->class;
	const struct class_streak *streak = &class->streak;
	int64_t first_ms = NEVER;
	int unsettled = 0;

	if (payload_of(wanted)->noop || is_failing(class) ||
	    (streak->last_success_ms && worker->now_ms < streak->last_success_ms + TRUST_MS))
		return true;
	for (int i = 0; i < worker->claims.count; i++) {
		const struct claim *claim = worker->claims.list[i];

		if (claim->class != class || claim->state != CLAIM_RUNNING)
			continue;
		if (worker->now_ms >= claim->started_ms + settle_time_ms(streak))
			return true;
		unsettled++;
		if (claim->started_ms < first_ms)
			first_ms = claim->started_ms;
	}
	if (unsettled + streak->failed < STREAK_MIN)
		return true;
	if (unsettled)
		plan_wake(worker->plan, first_ms + settle_time_ms(streak));
	return !unsettled;
}

void
failure_streak_drive(struct worker *worker)
{
	for (int i = 0; i < worker->classes.count; i++) {
		struct cached_class *class = worker->classes.list[i];

		if (is_failing(class) && step_due(worker, class->streak.again_ms))
			class->streak.failed = streak_limit(class->streak.worst) - 1;
	}
}

int
failure_streak_failing(const struct worker *worker)
{
	int count = 0;

	for (int i = 0; i < worker->classes.count; i++)
		count += is_failing(worker->classes.list[i]);
	return count;
}

/* Failing classes are listed first, in case there are more than STREAKS_MAX. */
void
failure_streak_report(struct worker *worker, struct rec_report *report)
{
	struct streak *streaks = arena_alloc(&worker->plan->arena, STREAKS_MAX * sizeof *streaks);
	int count = 0;

	for (int failing = 1; failing >= 0; failing--)
		for (int i = 0; i < worker->classes.count && count < STREAKS_MAX; i++) {
			const struct cached_class *class = worker->classes.list[i];

			if ((class->streak.failed || class->streak.worst) && is_failing(class) == failing)
				streaks[count++] = (struct streak){ arena_string(&worker->plan->arena, class->queue),
					class->hash, class->streak.failed, class->streak.worst };
		}
	report->streaks = streaks;
	report->streak_count = count;
}
