/* SPDX-License-Identifier: Apache-2.0 */
/*
 * report.c: what the leader is told. A report rides on every multi that lets claims leave; one of its own
 * goes out for what changes by itself, and seldom, so that an idle worker is quiet.
 */
#include <stdio.h>
#include <string.h>

#include "core/worker/state.h"

/* between two reports of their own because of "ahead", health, or claims that vanished or wait here */
#define REPORT_PAUSE_MS 1000
#define LOAD_PAUSE_MS 10000    /* ... because of the load, while tasks run */
#define IDLE_PAUSE_MS 60000    /* ... and else: a thousand idle workers are to cost fewer than 50 requests a second */
#define SMOOTHING 8            /* a new measurement counts for an eighth */
#define RUN_SECONDS_MIN 0.0001 /* a task of no length at all still costs that much */
#define ROUND_TRIP_FACTOR 4    /* report, leader's view of it, its multi, the listing here: each a request */
#define ROUND_TRIP_EXTRA_MS 20 /* pauses between listings, scheduling */
/* Tasks this short cost ZooKeeper more than they cost the worker, unless many share a transaction. */
#define TINY_TASK_SECONDS 0.01
#define STREAM_MIN 100      /* consecutive successes; a broken worker ends its tasks quickly, too */
#define STREAM_EXTRA_MS 300 /* the worker then holds this much more work, and reports after about half of it */
#define LEAP_MS 60000       /* of the servers' clock; it must last as long to be believed */

/* ---- what is measured ---- */

/* The mean so far, with one more value; 0 = none so far. */
static double
moving_average(double mean, double value)
{
	return mean <= 0 ? value : mean + (value - mean) / SMOOTHING;
}

void
report_ran(struct worker *worker, const struct outcome *outcome)
{
	double run = outcome->run_seconds > RUN_SECONDS_MIN ? outcome->run_seconds : RUN_SECONDS_MIN;

	worker->report.run_seconds_mean = moving_average(worker->report.run_seconds_mean, run);
	worker->report.successes = outcome->state == STATE_DONE ? worker->report.successes + 1 : 0;
}

bool
report_is_streaming(const struct worker *worker)
{
	return worker->report.successes >= STREAM_MIN && worker->report.run_seconds_mean < TINY_TASK_SECONDS;
}

static bool
is_full(const struct worker *worker)
{
	return worker->capacity.taken.slots >= (int64_t)worker->self.slots * UNIT;
}

/* The mean run time. It does not predict the next free slot while long tasks occupy all slots, so it is raised then. */
static double
expected_run_seconds(const struct worker *worker)
{
	const double mean = worker->report.run_seconds_mean, least = AHEAD_WORK_MS / 1000.0;
	const bool stalled = is_full(worker) && worker->now_ms >= worker->report.started_ms + AHEAD_WORK_MS;

	return stalled && mean > 0 && mean < least ? least : mean;
}

int
report_ahead(int slots, double took_ms, double run_seconds)
{
	double round_trip_ms = ROUND_TRIP_FACTOR * took_ms + ROUND_TRIP_EXTRA_MS;

	if (run_seconds <= 0 || run_seconds >= 1.0)
		return 0;
	if (run_seconds < RUN_SECONDS_MIN)
		run_seconds = RUN_SECONDS_MIN;
	if (round_trip_ms > AHEAD_WORK_MS)
		round_trip_ms = AHEAD_WORK_MS;
	double ahead = slots * round_trip_ms / (run_seconds * 1000);
	return ahead >= AHEAD_MAX ? AHEAD_MAX : (int)ahead;
}

void
worker_set_keys(struct worker *worker, const char *keys)
{
	worker->keys_turn += strcmp(worker->keys, keys ? keys : "") != 0;
	snprintf(worker->keys, sizeof worker->keys, "%s", keys ? keys : "");
}

/* ---- the report ---- */

/* What a report that is written now says of the things that change by themselves. */
static struct reported_values
current_values(const struct worker *worker)
{
	const bool idle = worker->draining || worker->health.disk_full || health_is_unhealthy(worker);
	const double extra_ms = report_is_streaming(worker) ? STREAM_EXTRA_MS : 0;
	struct reported_values now = { .draining = worker->draining,
		.disk_full = worker->health.disk_full,
		.load = worker->load,
		.returned_total = worker->resolved.returned_total,
		.failing = failure_streak_failing(worker),
		.keys_turn = worker->keys_turn,
		.at_ms = worker->now_ms,
		.wall_ms = worker->wall_ms,
		.clock_ahead_ms = worker->report.clock_ahead_ms };

	if (!idle)
		now.ahead = report_ahead(worker->self.slots, worker->report.took_ms + extra_ms / ROUND_TRIP_FACTOR,
		    expected_run_seconds(worker));
	memcpy(now.unfit, worker->health.unfit, sizeof now.unfit);
	return now;
}

/* There is no free capacity for it. Others start in a moment, and no report would tell of that. */
static bool
waits_here(const struct worker *worker, const struct claim *claim)
{
	return claim->state == CLAIM_READY && !capacity_fits(worker, &claim->class->need, &worker->capacity.taken);
}

static int
count_unstarted(const struct worker *worker)
{
	int count = 0;

	for (int i = 0; worker->claims.in_state[CLAIM_READY] && i < worker->claims.count; i++)
		count += waits_here(worker, worker->claims.list[i]);
	return count;
}

static void
fill_unstarted(const struct worker *worker, struct rec_report *report)
{
	struct range *ranges = NULL;
	int count = 0;

	if (worker->claims.in_state[CLAIM_READY])
		ranges = arena_alloc(&worker->plan->arena, UNSTARTED_MAX * sizeof *ranges);
	for (int i = 0; ranges && i < worker->claims.count; i++) {
		uint64_t n = worker->claims.list[i]->node.n;

		if (!waits_here(worker, worker->claims.list[i]))
			continue;
		if (count && ranges[count - 1].to == n - 1)
			ranges[count - 1].to = n;
		else if (count < UNSTARTED_MAX)
			ranges[count++] = (struct range){ n, n };
		else
			break;
	}
	report->unstarted = ranges;
	report->unstarted_count = count;
}

void
report_write(struct worker *worker, struct rec_report *report, const struct resolved *resolved)
{
	struct arena *arena = &worker->plan->arena;
	struct reported_values *telling = &worker->report.telling;

	memset(report, 0, sizeof *report);
	resolved_save(resolved, arena, report);
	*telling = current_values(worker);
	telling->returned_total = report->returned_total;
	report->lost_after_ms = worker->lost_after_ms;
	report->r = worker->r;
	report->process = worker->runner.process;
	report->slots = worker->self.slots;
	report->in_use = worker->claims.in_state[CLAIM_RUNNING] + worker->claims.in_state[CLAIM_DOOMED];
	report->taken = worker->capacity.taken.resources;
	report->ahead = telling->ahead;
	fill_unstarted(worker, report);
	telling->unstarted = count_unstarted(worker);
	report->draining = telling->draining;
	report->disk_full = telling->disk_full;
	report->unfit = telling->unfit[0] ? arena_string(arena, telling->unfit) : NULL;
	report->keys = worker->keys[0] ? arena_string(arena, worker->keys) : NULL;
	failure_streak_report(worker, report);
	report->load1 = worker->load.load1;
	report->cpu_busy = worker->load.cpu_busy;
	report->run_queue = worker->load.run_queue;
	report->mem_total_bytes = worker->load.mem_total_bytes;
	report->mem_free_bytes = worker->load.mem_free_bytes;
	report->disk_total_bytes = worker->load.disk_total_bytes;
	report->disk_free_bytes = worker->load.disk_free_bytes;
	report->run_seconds_mean = expected_run_seconds(worker);
	report->at_wall_ms = worker->wall_ms - telling->clock_ahead_ms;
	report->clock_ahead_ms = telling->clock_ahead_ms;
}

/*
 * Their clock is ahead of ours by at least that and by at most that: the write was done between our question and the
 * answer. The most that is known counts, until it is proved wrong. A leap forward counts when it has lasted: what ends
 * because of it ends for good. False when nothing has changed.
 */
static bool
update_server_clock(struct worker *worker, int64_t least_ms, int64_t most_ms)
{
	struct reports *report = &worker->report;

	if (report->servers_ms && least_ms <= report->servers_ms) {
		report->leap_ms = 0;
		if (most_ms >= report->servers_ms)
			return false;
	} else if (report->servers_ms && least_ms > report->servers_ms + LEAP_MS) {
		if (!report->leap_ms)
			report->leap_ms = worker->now_ms;
		if (worker->now_ms < report->leap_ms + LEAP_MS)
			return false;
	}
	report->servers_ms = most_ms;
	report->servers_error_ms = most_ms - least_ms;
	return true;
}

/* The servers wrote down at mtime_ms what was dated by our clock. If that is ahead, the leader would not believe the
 * report; if it is behind, no harm is done. */
void
report_dated(struct worker *worker, int64_t wall_ms, int64_t mtime_ms, int64_t sent_ms)
{
	if (mtime_ms <= 0)
		return;
	worker->report.clock_ahead_ms = wall_ms - mtime_ms > CLOCK_WRONG_MS ? wall_ms - mtime_ms : 0;
	if (!sent_ms || !update_server_clock(worker, mtime_ms - worker->now_ms, mtime_ms - sent_ms))
		return;
	if (worker->starting.late_ms)
		worker->starting.late_ms = worker->now_ms; /* that clock may have been set */
}

int64_t
report_servers_ms(const struct worker *worker)
{
	return worker->report.servers_ms ? worker->now_ms + worker->report.servers_ms : 0;
}

void
report_sent(struct worker *worker, const struct zk_reply *reply)
{
	worker->report.told = worker->report.telling;
	worker->report.took_ms = moving_average(worker->report.took_ms, (double)reply->took_ms);
	report_dated(worker, worker->report.told.wall_ms, reply->stat.mtime_ms, reply->sent_ms);
}

/* ---- when the next one is due ---- */

/* By more than a fifth; what is below floor counts as that much. */
static bool
differs_significantly(double now, double told, double floor)
{
	double base = told > floor ? told : floor;

	return (now > told ? now - told : told - now) > base / 5;
}

static bool
load_changed(const struct ev_load *now, const struct ev_load *told)
{
	return differs_significantly(now->load1, told->load1, 1.0) ||
	    differs_significantly(now->cpu_busy, told->cpu_busy, 0.5) ||
	    differs_significantly((double)now->mem_free_bytes, (double)told->mem_free_bytes,
		(double)now->mem_total_bytes / 2) ||
	    differs_significantly((double)now->disk_free_bytes, (double)told->disk_free_bytes, 0);
}

/*
 * When the load may be told again. While proofs for the lease must be sent, such a report takes the place of one of
 * them, and only once in lost_after, because the leader reads each report.
 */
static int64_t
load_due_ms(const struct worker *worker)
{
	int64_t proof_ms = renew_due_ms(worker),
		pause_ms = worker->claims.in_state[CLAIM_RUNNING] ? LOAD_PAUSE_MS : IDLE_PAUSE_MS;

	if (proof_ms == NEVER)
		return worker->report.told.at_ms + pause_ms;
	if (pause_ms < worker->lost_after_ms)
		pause_ms = worker->lost_after_ms < IDLE_PAUSE_MS ? worker->lost_after_ms : IDLE_PAUSE_MS;
	return proof_ms > worker->report.told.at_ms + pause_ms ? proof_ms : worker->report.told.at_ms + pause_ms;
}

bool
report_due(struct worker *worker)
{
	const struct reported_values *told = &worker->report.told, now = current_values(worker);

	/*
	 * Without proofs for a lease only a report shows whether the worker may still take part: who has no right to
	 * read its folder is not told of claims in it.
	 */
	if (renew_due_ms(worker) == NEVER && step_due(worker, told->at_ms + IDLE_PAUSE_MS))
		return true;
	if (now.ahead && is_full(worker))
		plan_wake(worker->plan, worker->report.started_ms + AHEAD_WORK_MS); /* see expected_run_seconds() */
	if (worker->starting.late_ms && !report_servers_ms(worker))
		return true;
	if (told->draining != now.draining || told->disk_full != now.disk_full || !told->unfit[0] != !now.unfit[0] ||
	    told->failing != now.failing || told->keys_turn != now.keys_turn || (told->ahead == 0 && now.ahead > 0) ||
	    now.clock_ahead_ms > told->clock_ahead_ms + CLOCK_WRONG_MS)
		return true;
	/* When claims have vanished the leader may not know, and does not list the folder. */
	if ((strcmp(told->unfit, now.unfit) != 0 || told->returned_total != now.returned_total ||
		(now.ahead != told->ahead &&
		    (now.ahead == 0 || differs_significantly(now.ahead, told->ahead, worker->self.slots)))) &&
	    step_due(worker, told->at_ms + REPORT_PAUSE_MS))
		return true;
	/* One that starts later needs no report: what ended before it is told. */
	if (worker->claims.in_state[CLAIM_READY] && count_unstarted(worker) > told->unstarted &&
	    step_due(worker, told->at_ms + REPORT_PAUSE_MS))
		return true;
	/* With a proof under way it can wait for the next one. */
	return worker->health.measured && !worker->proof.busy && load_changed(&now.load, &told->load) &&
	    step_due(worker, load_due_ms(worker));
}
