/* SPDX-License-Identifier: Apache-2.0 */
/*
 * failure_streak.c: keeps a broken worker from consuming all tasks of a job or command (a workload).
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
#define PAUSE_MS 30000     /* initial pause before a failing workload is tried again; doubled each time */
#define PAUSE_MAX_MS (10 * 60 * 1000)
#define DECAY_SUCCESSES 32         /* the worst streak is halved after this many successes */
#define RECENT_MS (10 * 60 * 1000) /* successes, and streaks below their limit, are reported for this long */
#define EXIT_BAD_INPUT 65          /* EX_DATAERR, which the Python executor uses for an exception of the call */

static uint32_t
workload_of(const struct claim *claim)
{
	char job[TOKEN_LEN + 1];
	uint32_t number;

	if (token_is_member(claim->node.task.token, job, &number))
		return workload_of_job(job);
	return payload_of(claim)->workload;
}

static bool
belongs_to(const struct claim *claim, const struct cached_class *class, uint32_t workload)
{
	return claim->class == class && workload_of(claim) == workload;
}

static bool
is_failing(const struct failure_streak *streak)
{
	return streak_is_failing(&streak->counts);
}

/* ---- the lists ---- */

static struct failure_streak *
find_streak(struct worker *worker, const struct cached_class *class, uint32_t workload)
{
	for (int i = 0; i < worker->streaks.count; i++) {
		struct failure_streak *streak = &worker->streaks.list[i];

		if (streak->counts.workload == workload && streak->counts.class_hash == class->hash &&
		    strcmp(streak->queue, class->queue) == 0)
			return streak;
	}
	return NULL;
}

/* Returns a new streak. In a full list, it replaces the least recently used one, sparing those that are failing. */
static struct failure_streak *
add_streak(struct worker *worker, const struct cached_class *class, uint32_t workload)
{
	struct failure_streak *list = worker->streaks.list, *streak = list;

	if (worker->streaks.count < STREAKS_MAX)
		streak = &list[worker->streaks.count++];
	else
		for (struct failure_streak *other = list; other < list + STREAKS_MAX; other++)
			if (is_failing(other) == is_failing(streak) ? other->used_ms < streak->used_ms
								    : is_failing(streak))
				streak = other;
	*streak = (struct failure_streak){ .counts = { streak->queue, class->hash, .workload = workload } };
	strcpy(streak->queue, class->queue);
	return streak;
}

static struct success *
find_success(struct worker *worker, uint32_t workload)
{
	for (int i = 0; i < SUCCEEDED_MAX; i++)
		if (worker->streaks.succeeded[i].workload == workload)
			return &worker->streaks.succeeded[i];
	return NULL;
}

/* The lowest rank is replaced first. A stream of different commands does not displace the workloads that recur. */
static int64_t
rank_success(const struct success *success)
{
	return success->at_ms + (success->recurs ? RECENT_MS : 0);
}

static void
add_success(struct worker *worker, uint32_t workload)
{
	struct success *list = worker->streaks.succeeded, *known = find_success(worker, workload), *lowest = list;

	for (struct success *other = list; other < list + SUCCEEDED_MAX; other++)
		if (rank_success(other) < rank_success(lowest))
			lowest = other;
	*(known ? known : lowest) = (struct success){ workload, known || workload & WORKLOAD_JOB, worker->now_ms };
}

/* ---- outcomes ---- */

/*
 * Returns whether a successful task ran for less than half as long as the last failed one. That is weak evidence that
 * the problem is gone. Such successes therefore end a failure streak only if more of them occur in a row than the
 * streak has failures, as happens when merely a few tasks reach their time limit.
 */
static bool
is_inconclusive(const struct failure_streak *streak, int64_t run_ms)
{
	return streak->run_ms >= SETTLED_MS && run_ms < streak->run_ms / 2;
}

/* Ends the streak after a success. Returns false if the success was too short for that. */
static bool
end_streak(struct worker *worker, struct failure_streak *streak, const struct claim *claim, int64_t run_ms)
{
	struct streak *counts = &streak->counts;
	const bool inconclusive = is_inconclusive(streak, run_ms);

	streak->used_ms = worker->now_ms;
	if (inconclusive && streak->ignored < counts->failed) {
		streak->ignored++;
		return false;
	}
	if (is_failing(streak))
		plan_note(worker->plan, NOTICE, "worker %s: the job or command of task %s succeeds here again",
		    worker->name, claim_id(worker, claim));
	/*
	 * Raising worst to STREAK_MIN would turn the detection off (streak_limit()). A few short successes must not do
	 * that, so they raise it only by one.
	 */
	if (counts->failed > counts->worst)
		counts->worst = inconclusive ? counts->worst + 1 : counts->failed;
	counts->failed = counts->abnormal = streak->ignored = 0;
	streak->pause_ms = 0;
	if (counts->worst && ++streak->successes % DECAY_SUCCESSES == 0)
		counts->worst /= 2;
	return true;
}

static void
return_claims(struct worker *worker, const struct cached_class *class, uint32_t workload)
{
	for (int i = 0; i < worker->claims.count; i++) {
		struct claim *claim = worker->claims.list[i];

		if ((claim->state == CLAIM_SEEN || claim->state == CLAIM_READY) && belongs_to(claim, class, workload))
			claim_set_finish_action(worker, claim, LEAVE_RETURN);
	}
}

/* Returns whether the task could not start, was killed by a signal or timed out. */
static bool
is_abnormal(const struct outcome *outcome)
{
	return outcome->state != STATE_FAILED || !outcome->has_exit || outcome->exit_code == 126 ||
	    outcome->exit_code == 127;
}

static void
extend_streak(struct worker *worker, struct failure_streak *streak, const struct claim *claim)
{
	struct streak *counts = &streak->counts;
	const bool before = is_failing(streak);

	streak->used_ms = worker->now_ms;
	streak->ignored = 0;
	if (counts->failed < STREAK_MAX)
		counts->failed++;
	if (counts->abnormal < STREAK_MAX && is_abnormal(&claim->outcome))
		counts->abnormal++;
	if (before || !is_failing(streak))
		return;
	streak->pause_ms = streak->pause_ms ? 2 * streak->pause_ms : PAUSE_MS;
	if (streak->pause_ms > PAUSE_MAX_MS)
		streak->pause_ms = PAUSE_MAX_MS;
	streak->again_ms = worker->now_ms + streak->pause_ms;
	plan_note(worker->plan, NOTE_WARNING,
	    "worker %s: the job or command of task %s has failed %d times in a row; workers on which it succeeds are "
	    "now preferred for it",
	    worker->name, claim_id(worker, claim), counts->failed);
	return_claims(worker, claim->class, counts->workload);
}

static bool
is_failure(const struct outcome *outcome)
{
	if (outcome->state == STATE_FAILED)
		return !outcome->has_exit || outcome->exit_code != EXIT_BAD_INPUT;
	return outcome->state == STATE_TIMEOUT || outcome->reason_code == END_UNAVAILABLE;
}

bool
failure_streak_ended(struct worker *worker, const struct claim *claim)
{
	const struct outcome *outcome = &claim->outcome;
	const int64_t run_ms = (int64_t)(outcome->run_seconds * 1000);
	const uint32_t workload = workload_of(claim);

	if (!claim->class || !workload || !outcome->started_wall_ms || payload_of(claim)->noop)
		return true;
	struct failure_streak *streak = find_streak(worker, claim->class, workload);
	if (outcome->state == STATE_DONE && (!streak || end_streak(worker, streak, claim, run_ms)))
		add_success(worker, workload);
	if (outcome->state == STATE_DONE || !is_failure(outcome))
		return true;
	if (!streak)
		streak = add_streak(worker, claim->class, workload);
	const bool known = is_failing(streak);
	streak->run_ms = run_ms;
	extend_streak(worker, streak, claim);
	return known || run_ms >= PREFETCH_WORK_MS;
}

/* ---- starting ---- */

/*
 * Returns how long a task must run before the number of starting tasks of its workload is no longer limited. A trial
 * task after a pause must run longer than the last failed task did.
 */
static int64_t
settle_time_ms(const struct failure_streak *streak)
{
	const int64_t trial_ms = streak && streak->pause_ms ? SETTLED_MS + 2 * streak->run_ms : SETTLED_MS;

	return trial_ms < TRIAL_MAX_MS ? trial_ms : TRIAL_MAX_MS;
}

/*
 * Limits concurrent starts, so that a broken worker fails few tasks. Until a task of the workload has succeeded or run
 * for a while, at most STREAK_MIN may have just started or failed in a row, but one may always run.
 */
bool
failure_streak_may_start(struct worker *worker, const struct claim *wanted)
{
	const uint32_t workload = workload_of(wanted);
	const struct failure_streak *streak = find_streak(worker, wanted->class, workload);
	const struct success *success = find_success(worker, workload);
	int running = worker->claims.in_state[CLAIM_RUNNING], unsettled = 0;
	int64_t first_ms = NEVER;

	if (payload_of(wanted)->noop || (streak && is_failing(streak)) ||
	    (success && worker->now_ms < success->at_ms + TRUST_MS))
		return true;
	for (int i = 0; running && i < worker->claims.count; i++) {
		const struct claim *claim = worker->claims.list[i];

		if (claim->state != CLAIM_RUNNING)
			continue;
		running--;
		if (!belongs_to(claim, wanted->class, workload))
			continue;
		if (worker->now_ms >= claim->started_ms + settle_time_ms(streak))
			return true;
		unsettled++;
		if (claim->started_ms < first_ms)
			first_ms = claim->started_ms;
	}
	if (!unsettled || unsettled + (streak ? streak->counts.failed : 0) < STREAK_MIN)
		return true;
	plan_wake(worker->plan, first_ms + settle_time_ms(streak));
	for (int i = 0; i < worker->claims.count; i++)
		if (belongs_to(worker->claims.list[i], wanted->class, workload))
			worker->claims.list[i]->passed = worker->starting.round;
	return false;
}

void
failure_streak_drive(struct worker *worker)
{
	for (int i = 0; i < worker->streaks.count; i++) {
		struct failure_streak *streak = &worker->streaks.list[i];

		if (!is_failing(streak) || !step_due(worker, streak->again_ms))
			continue;
		streak->used_ms = worker->now_ms;
		streak->counts.failed = streak_limit(streak->counts.worst) - 1;
		if (streak->counts.abnormal > streak->counts.failed)
			streak->counts.abnormal = streak->counts.failed;
	}
}

/* ---- reports ---- */

int
failure_streak_failing(const struct worker *worker)
{
	int count = 0;

	for (int i = 0; i < worker->streaks.count; i++)
		count += is_failing(&worker->streaks.list[i]);
	return count;
}

void
failure_streak_report(struct worker *worker, struct rec_report *report)
{
	struct arena *arena = &worker->plan->arena;
	struct streak *streaks = arena_alloc(arena, STREAKS_MAX * sizeof *streaks);
	uint64_t *succeeded = arena_alloc(arena, SUCCEEDED_MAX * sizeof *succeeded);
	const bool any_failing = failure_streak_failing(worker) > 0;

	for (int i = 0; i < worker->streaks.count; i++) {
		const struct failure_streak *streak = &worker->streaks.list[i];
		/* Single failures are left out, or different commands that fail once each would fill every report. */
		const bool repeated = streak->counts.failed > 1 || streak->counts.worst;
		const bool current = is_failing(streak) || (repeated && worker->now_ms < streak->used_ms + RECENT_MS);
		/* A streak that still awaits its trial shows that the worker may be at fault for another one too. */
		const bool is_evidence = any_failing && streak->pause_ms;

		if (!current && !is_evidence)
			continue;
		struct streak *reported = &streaks[report->streak_count++];

		*reported = streak->counts;
		reported->queue = arena_string(arena, streak->queue);
		/* Old failures must count only while their workload runs or succeeds elsewhere. */
		if (!current)
			reported->abnormal = 0;
	}
	for (int i = 0; i < SUCCEEDED_MAX; i++) {
		const struct success *success = &worker->streaks.succeeded[i];

		if (success->workload && worker->now_ms < success->at_ms + RECENT_MS)
			succeeded[report->succeeded_count++] = success->workload;
	}
	report->streaks = streaks;
	report->succeeded = succeeded;
}
