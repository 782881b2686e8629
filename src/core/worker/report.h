/* SPDX-License-Identifier: Apache-2.0 */
/*
 * report.h: the worker's report to the leader, and the health checks that decide whether it accepts tasks.
 */
#pragma once

#include "core/worker.h"
#include "core/worker/resolved.h"

struct claim;

#define HEALTH_TEXT_MAX 200                          /* buffer size for the text of EV_HEALTH */
#define UNHEALTHY_REASON_SIZE (HEALTH_TEXT_MAX + 64) /* buffer size for the reported reason for being unhealthy */

/*
 * A snapshot of the values in a report that can change without a claim ending. A new report is due when the current
 * values differ from the last snapshot.
 */
struct reported_values {
	int prefetch;
	int unstarted; /* number of claims that are waiting for capacity */
	bool draining, uploading, disk_full;
	char unhealthy_reason[UNHEALTHY_REASON_SIZE];
	int failing; /* from failure_streak_failing() */
	uint64_t returned_total;
	struct ev_load load;
	int64_t at_ms;
	int64_t wall_ms, clock_ahead_ms; /* the wall clock, and how far it was ahead of the servers' clock */
	bool first;                      /* the report was written by a register transaction */
	int keys_version;
};

struct reports {
	struct reported_values reported, pending; /* the last committed report, and the one in flight */
	int64_t clock_ahead_ms;   /* how far our wall clock is ahead of the servers'; 0 = not significantly */
	int64_t servers_ms;       /* upper bound on the servers' clock minus now_ms; 0 = not known yet */
	int64_t servers_error_ms; /* servers_ms may be too high by this much */
	int64_t jump_seen_ms;     /* when a large forward jump of the servers' clock was first seen; 0 = none */
	int64_t started_ms;       /* when the last task started */
	double run_seconds_mean;  /* moving average of the run time of tasks; 0 = unknown */
	uint64_t successes;       /* length of the current series of successful tasks */
	double took_ms;           /* moving average of the latency of report transactions */
};

/* The conditions that can keep the worker from accepting tasks. */
struct health {
	struct health_limits limits;
	bool measured;  /* worker->load is known */
	bool disk_full; /* there is no disk space for output */
	/* each is set from when its threshold is crossed until the value has recovered */
	bool overloaded, short_of_memory, short_of_disk;
	/* messages that were formatted when each threshold was crossed */
	char overload[64], memory_shortage[64], disk_shortage[64];
	char problem[HEALTH_TEXT_MAX]; /* the problem reported by EV_HEALTH; "" = none */
	int start_failures;  /* consecutive failures to start; from START_FAILURES_MAX on, only a trial task starts */
	int64_t probe_at_ms; /* earliest time for the next trial task, which tests whether tasks can start again */
	uint64_t probe;      /* claim number of the trial task; 0 = none */
	int64_t probe_since_ms;
	uint64_t unkillable; /* number of a claim whose process cannot be killed; 0 = none */
	int64_t unkillable_pid;
	/* the most serious current problem; "" = the worker accepts tasks */
	char unhealthy_reason[UNHEALTHY_REASON_SIZE];
};

/* ---- report.c ---- */
/*
 * Returns how many tasks to prefetch so that the slots stay busy during one round trip to the leader. took_ms is the
 * latency of a request, and run_seconds the mean run time. Tasks of a second or more need no prefetch.
 */
int report_prefetch_count(int slots, double took_ms, double run_seconds);
/*
 * Returns whether the worker is completing a long series of very short tasks, whose results should be batched longer.
 */
bool report_is_streaming(const struct worker *worker);
void report_add_run(struct worker *worker, const struct outcome *outcome);
/*
 * Builds the report to the leader, which lists the claims in resolved as finished or returned. Its strings live as long
 * as the plan.
 */
void report_write(struct worker *worker, struct rec_report *report, const struct resolved *resolved);
/* Records that the last report built by report_write() has been committed. */
void report_sent(struct worker *worker, const struct zk_reply *reply);
/*
 * Updates the estimates of the servers' clock from a write. wall_ms is our wall clock when the record was built, and
 * mtime_ms is the servers' timestamp of the write. sent_ms is when it was sent, or 0 if that was long ago.
 */
void report_note_mtime(struct worker *worker, int64_t wall_ms, int64_t mtime_ms, int64_t sent_ms);
/*
 * Returns an upper bound on the current time of the servers' clock, or 0 if it is not known yet. A report is sent to
 * measure it when a claim needs it.
 */
int64_t report_servers_ms(const struct worker *worker);
bool report_due(struct worker *worker);

/* ---- health.c ---- */
/* Returns whether a health problem keeps the worker from accepting new tasks. */
bool health_is_unhealthy(const struct worker *worker);
/* Returns whether the worker's health allows starting another task now. */
bool health_may_start(const struct worker *worker);
void health_starting(struct worker *worker, uint64_t n);
void health_load(struct worker *worker, const struct ev_load *load);
/* Marks the worker as unhealthy until the health command has run for the first time. */
void health_await_command(struct worker *worker);
/* Handles EV_HEALTH. text describes the problem, or is NULL if there is none. */
void health_set_problem(struct worker *worker, const char *text);
void health_started(struct worker *worker, uint64_t n);
void health_ended(struct worker *worker, uint64_t n, const struct outcome *outcome);
void health_unkillable(struct worker *worker, uint64_t n, int64_t pid);
void health_drive(struct worker *worker);

/* ---- failure_streak.c ---- */
struct failure_streak {
	struct streak counts;
	char queue[QUEUE_NAME_MAX + 1]; /* storage for counts.queue */
	int ignored;                    /* successes since the last failure that were too short to end the streak */
	unsigned successes;             /* successes while counts.worst is nonzero, which is halved at regular counts */
	int64_t used_ms;                /* when the last task ended */
	int64_t run_ms;                 /* run time of the last failed task */
	int64_t pause_ms, again_ms;     /* length and end of the pause before a failing workload is tried again */
};

/* When one of these lists is full, a new workload replaces the least useful entry. */
struct failure_streaks {
	struct failure_streak list[STREAKS_MAX];
	int count;
	struct success {
		uint32_t workload; /* 0 = unused */
		bool recurs;       /* the workload is a job, or has succeeded more than once */
		int64_t at_ms;
	} succeeded[SUCCEEDED_MAX];
};

/*
 * Records the outcome of an attempt. Returns false if its run time must be left out of the statistics, because it
 * failed quickly and this worker may be the cause.
 */
bool failure_streak_ended(struct worker *worker, const struct claim *claim);
/*
 * Returns whether the claim may start now. If not, schedules a wake-up, and marks all claims of its workload as passed
 * in this round.
 */
bool failure_streak_may_start(struct worker *worker, const struct claim *wanted);
void failure_streak_drive(struct worker *worker);
/* Returns the number of workloads whose tasks all fail on this worker. */
int failure_streak_failing(const struct worker *worker);
void failure_streak_report(struct worker *worker, struct rec_report *report);
