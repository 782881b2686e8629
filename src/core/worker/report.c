/* SPDX-License-Identifier: Apache-2.0 */
/*
 * report.c: builds the worker's report to the leader. Every finish transaction includes a report. A separate one is
 * sent only when the load, health or similar values change, and is rate-limited so that idle workers cause little
 * traffic.
 */
#include <stdio.h>
#include <string.h>

#include "core/worker/state.h"

/* Minimum interval between separate reports about prefetch, health, and vanished or waiting claims. */
#define REPORT_PAUSE_MS 1000
#define LOAD_PAUSE_MS 10000    /* minimum interval between load reports while tasks run */
#define IDLE_PAUSE_MS 60000    /* interval while idle: 1000 idle workers must cost under 50 requests per second */
#define SMOOTHING 8            /* a new measurement has a weight of 1/8 in the moving averages */
#define RUN_SECONDS_MIN 0.0001 /* lower bound on a task's run time, which stands for its overhead */
#define ROUND_TRIP_FACTOR 4    /* requests in a round trip: report, leader's read, assignment, listing */
#define ROUND_TRIP_EXTRA_MS 20 /* allowance for pauses between listings and for scheduling */
/* Tasks this short cost ZooKeeper more than they cost the worker, unless many share a transaction. */
#define TINY_TASK_SECONDS 0.05
#define STREAM_MIN 100      /* consecutive successes before report_is_streaming(); a broken worker is fast, too */
#define STREAM_EXTRA_MS 300 /* extra prefetch while report_is_streaming(); results are sent after about half of it */
#define JUMP_MS 60000       /* a larger jump of the servers' clock is accepted only after lasting this long */

/* ---- measurements ---- */

/* Returns the moving average after adding value. A mean of 0 means that there is no earlier value. */
static double
moving_average(double mean, double value)
{
	return mean <= 0 ? value : mean + (value - mean) / SMOOTHING;
}

void
report_add_run(struct worker *worker, const struct outcome *outcome)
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

/*
 * Returns the mean run time of tasks. While long tasks occupy all slots, the mean does not predict the next free slot,
 * so it is raised to at least PREFETCH_WORK_MS.
 */
static double
expected_run_seconds(const struct worker *worker)
{
	const double mean = worker->report.run_seconds_mean, least = PREFETCH_WORK_MS / 1000.0;
	const bool stalled = capacity_is_full(worker) && worker->now_ms >= worker->report.started_ms + PREFETCH_WORK_MS;

	return stalled && mean > 0 && mean < least ? least : mean;
}

int
report_prefetch_count(int slots, double took_ms, double run_seconds)
{
	double round_trip_ms = ROUND_TRIP_FACTOR * took_ms + ROUND_TRIP_EXTRA_MS;

	if (run_seconds <= 0 || run_seconds >= 1.0)
		return 0;
	if (run_seconds < RUN_SECONDS_MIN)
		run_seconds = RUN_SECONDS_MIN;
	if (round_trip_ms > PREFETCH_WORK_MS)
		round_trip_ms = PREFETCH_WORK_MS;
	double ahead = slots * round_trip_ms / (run_seconds * 1000);
	return ahead >= PREFETCH_MAX ? PREFETCH_MAX : (int)ahead;
}

void
worker_set_keys(struct worker *worker, const char *keys)
{
	worker->keys_version += strcmp(worker->keys, keys ? keys : "") != 0;
	snprintf(worker->keys, sizeof worker->keys, "%s", keys ? keys : "");
}

/* ---- building the report ---- */

/* Returns the values that a report would contain now, for comparison with the last one. */
static struct reported_values
current_values(const struct worker *worker)
{
	const bool idle = worker->draining || worker->health.disk_full || health_is_unhealthy(worker);
	const double extra_ms = report_is_streaming(worker) ? STREAM_EXTRA_MS : 0;
	struct reported_values now = { .draining = worker->draining,
		.uploading =
		    worker->drain.exists && !worker->drain.deadline_passed && worker->stop.uploads == UPLOADS_ADVANCING,
		.disk_full = worker->health.disk_full,
		.load = worker->load,
		.returned_total = worker->resolved.returned_total,
		.failing = failure_streak_failing(worker),
		.keys_version = worker->keys_version,
		.at_ms = worker->now_ms,
		.wall_ms = worker->wall_ms,
		.clock_ahead_ms = worker->report.clock_ahead_ms };

	if (!idle)
		now.prefetch = report_prefetch_count(worker->self.slots,
		    worker->report.took_ms + extra_ms / ROUND_TRIP_FACTOR, expected_run_seconds(worker));
	memcpy(now.unhealthy_reason, worker->health.unhealthy_reason, sizeof now.unhealthy_reason);
	return now;
}

/*
 * Returns whether the claim is waiting for free capacity. Other READY claims are not reported as unstarted, because
 * they start in a moment and no report would announce that.
 */
static bool
waits_for_capacity(const struct worker *worker, const struct claim *claim)
{
	return claim->state == CLAIM_READY &&
	    (capacity_is_full(worker) || !capacity_fits(worker, &claim->class->need, &worker->capacity.taken));
}

static int
count_unstarted(const struct worker *worker)
{
	int count = 0;

	/* Skip the scan if possible, because it runs in every step and there can be thousands of claims. */
	if (capacity_is_full(worker))
		return worker->claims.in_state[CLAIM_READY];
	for (int i = 0; worker->claims.in_state[CLAIM_READY] && i < worker->claims.count; i++)
		count += waits_for_capacity(worker, worker->claims.list[i]);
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

		if (!waits_for_capacity(worker, worker->claims.list[i]))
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
	struct reported_values *pending = &worker->report.pending;

	memset(report, 0, sizeof *report);
	resolved_save(resolved, arena, report);
	*pending = current_values(worker);
	pending->returned_total = report->returned_total;
	report->lost_after_ms = worker->lost_after_ms;
	report->found_restore = worker->restore.unrecorded ? worker->restore.restored_ms + 1 : 0;
	report->r = worker->r;
	report->process = worker->runner.process;
	report->slots = worker->self.slots;
	report->in_use = worker->claims.in_state[CLAIM_RUNNING] + worker->claims.in_state[CLAIM_DOOMED];
	report->taken = worker->capacity.taken.resources;
	report->prefetch = pending->prefetch;
	fill_unstarted(worker, report);
	pending->unstarted = count_unstarted(worker);
	report->draining = pending->draining;
	report->uploading = pending->uploading;
	report->disk_full = pending->disk_full;
	report->unhealthy_reason = pending->unhealthy_reason[0] ? arena_string(arena, pending->unhealthy_reason) : NULL;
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
	report->at_wall_ms = worker->wall_ms - pending->clock_ahead_ms;
	report->clock_ahead_ms = pending->clock_ahead_ms;
}

/*
 * Updates the estimate of the servers' clock from one write, which shows that its offset from now_ms is between
 * lower_ms and upper_ms. The lowest upper bound is kept until a measurement contradicts it. A large forward jump is
 * accepted only after it has lasted, because it expires tasks irreversibly. Returns false if the estimate is unchanged.
 */
static bool
update_server_clock(struct worker *worker, int64_t lower_ms, int64_t upper_ms)
{
	struct reports *report = &worker->report;

	if (report->servers_ms && lower_ms <= report->servers_ms) {
		report->jump_seen_ms = 0;
		if (upper_ms >= report->servers_ms)
			return false;
	} else if (report->servers_ms && lower_ms > report->servers_ms + JUMP_MS) {
		if (!report->jump_seen_ms)
			report->jump_seen_ms = worker->now_ms;
		if (worker->now_ms < report->jump_seen_ms + JUMP_MS)
			return false;
	}
	report->servers_ms = upper_ms;
	report->servers_error_ms = upper_ms - lower_ms;
	return true;
}

/*
 * If our wall clock is ahead of the servers', the leader would distrust the report's timestamp, so later reports are
 * corrected. A clock that is behind does no harm.
 */
void
report_note_mtime(struct worker *worker, int64_t wall_ms, int64_t mtime_ms, int64_t sent_ms)
{
	if (mtime_ms <= 0)
		return;
	worker->report.clock_ahead_ms = wall_ms - mtime_ms > CLOCK_WRONG_MS ? wall_ms - mtime_ms : 0;
	if (!sent_ms || !update_server_clock(worker, mtime_ms - worker->now_ms, mtime_ms - sent_ms))
		return;
	if (worker->starting.late_ms)
		/* the estimate has changed, so recheck the start-by deadlines */
		worker->starting.late_ms = worker->now_ms;
}

int64_t
report_servers_ms(const struct worker *worker)
{
	return worker->report.servers_ms ? worker->now_ms + worker->report.servers_ms : 0;
}

void
report_sent(struct worker *worker, const struct zk_reply *reply)
{
	worker->report.reported = worker->report.pending;
	worker->report.took_ms = moving_average(worker->report.took_ms, (double)reply->took_ms);
	report_note_mtime(worker, worker->report.reported.wall_ms, reply->stat.mtime_ms, reply->sent_ms);
}

/* ---- report scheduling ---- */

/*
 * Returns whether now differs from the reported value by more than 20 % of that value or of floor, whichever is larger.
 */
static bool
differs_significantly(double now, double reported, double floor)
{
	double base = reported > floor ? reported : floor;

	return (now > reported ? now - reported : reported - now) > base / 5;
}

static bool
load_changed(const struct ev_load *now, const struct ev_load *reported)
{
	return differs_significantly(now->load1, reported->load1, 1.0) ||
	    differs_significantly(now->cpu_busy, reported->cpu_busy, 0.5) ||
	    differs_significantly((double)now->mem_free_bytes, (double)reported->mem_free_bytes,
		(double)now->mem_total_bytes / 2) ||
	    differs_significantly((double)now->disk_free_bytes, (double)reported->disk_free_bytes, 0);
}

/*
 * Returns the earliest time for the next load report. A report also renews the lease, so while renewals are needed it
 * is sent in place of one. That happens only about once per lost_after, because the leader reads every report.
 */
static int64_t
load_due_ms(const struct worker *worker)
{
	int64_t proof_ms = renew_due_ms(worker),
		pause_ms = worker->claims.in_state[CLAIM_RUNNING] ? LOAD_PAUSE_MS : IDLE_PAUSE_MS;

	if (proof_ms == NEVER)
		return worker->report.reported.at_ms + pause_ms;
	if (pause_ms < worker->lost_after_ms)
		pause_ms = worker->lost_after_ms < IDLE_PAUSE_MS ? worker->lost_after_ms : IDLE_PAUSE_MS;
	return proof_ms > worker->report.reported.at_ms + pause_ms ? proof_ms
								   : worker->report.reported.at_ms + pause_ms;
}

bool
report_due(struct worker *worker)
{
	const struct reported_values *reported = &worker->report.reported, now = current_values(worker);

	/*
	 * Without lease renewals, only a periodic report reveals that the worker has lost its permissions. ZooKeeper
	 * does not notify a client of new claims in a znode that it may not read.
	 */
	if (renew_due_ms(worker) == NEVER && step_due(worker, reported->at_ms + IDLE_PAUSE_MS))
		return true;
	if (now.prefetch && capacity_is_full(worker))
		plan_wake(worker->plan, worker->report.started_ms + PREFETCH_WORK_MS); /* see expected_run_seconds() */
	if (worker->starting.late_ms && !report_servers_ms(worker))
		return true;
	if (reported->draining != now.draining || reported->uploading != now.uploading ||
	    reported->disk_full != now.disk_full || !reported->unhealthy_reason[0] != !now.unhealthy_reason[0] ||
	    reported->failing != now.failing || reported->keys_version != now.keys_version ||
	    (reported->prefetch == 0 && now.prefetch > 0) ||
	    now.clock_ahead_ms > reported->clock_ahead_ms + CLOCK_WRONG_MS)
		return true;
	/*
	 * Claims whose znodes have disappeared must be reported, because the leader may not know that and does not list
	 * the claims.
	 */
	const bool claims_vanished = reported->returned_total != now.returned_total;
	const bool prefetch_changed = now.prefetch != reported->prefetch &&
	    (now.prefetch == 0 || differs_significantly(now.prefetch, reported->prefetch, worker->self.slots));
	if ((strcmp(reported->unhealthy_reason, now.unhealthy_reason) != 0 || claims_vanished || prefetch_changed) &&
	    step_due(worker, reported->at_ms + REPORT_PAUSE_MS))
		return true;
	/* Report only an increase in waiting claims. A claim starts when another one ends, which is reported anyway. */
	if (worker->claims.in_state[CLAIM_READY] && count_unstarted(worker) > reported->unstarted &&
	    step_due(worker, reported->at_ms + REPORT_PAUSE_MS))
		return true;
	/* If a renewal is in flight, the load report can wait for the next one. */
	return worker->health.measured && !worker->renewal.busy && load_changed(&now.load, &reported->load) &&
	    step_due(worker, load_due_ms(worker));
}
