/* SPDX-License-Identifier: Apache-2.0 */
/*
 * report.h: what the leader is told of this worker, and what speaks against giving it tasks.
 */
#pragma once

#include "core/worker.h"
#include "core/worker/resolved.h"

struct claim;

#define HEALTH_TEXT_MAX 200               /* of a reason */
#define UNFIT_SIZE (HEALTH_TEXT_MAX + 64) /* of the one that counts, with the words around it */

/* What the last report that is known to stand in the folder said of the things that change by themselves. */
struct reported_values {
	int ahead;
	int unstarted; /* claims that wait here */
	bool draining, disk_full;
	char unfit[UNFIT_SIZE];
	int failing; /* classes */
	uint64_t returned_total;
	struct ev_load load;
	int64_t at_ms;
	int64_t wall_ms, clock_ahead_ms; /* our clock then, and what was taken off it */
	bool first;                      /* of a registration */
	int keys_turn;
};

struct reports {
	struct reported_values told, telling; /* telling: the one on its way */
	int64_t clock_ahead_ms;               /* so much ours is ahead of the servers'; 0 = hardly */
	int64_t servers_ms;                   /* theirs less now_ms, at most; 0 = not known yet */
	int64_t servers_error_ms;             /* servers_ms may be too high by this much */
	int64_t leap_ms;                      /* since when it is much more than that; 0 = it is not */
	int64_t started_ms;                   /* when the last task started */
	double run_seconds_mean;              /* smoothed; 0 = unknown */
	uint64_t successes;                   /* consecutive ones, up to now */
	double took_ms;                       /* smoothed latency of the multis that set the report */
};

/* What speaks against taking tasks. */
struct health {
	struct health_limits limits;
	bool measured;                                             /* worker->load is known */
	bool disk_full;                                            /* no room for output */
	bool overloaded, short_of_memory, short_of_disk;           /* beyond the threshold, and not yet well back */
	char overload[64], memory_shortage[64], disk_shortage[64]; /* as it was then, for people */
	char sick[HEALTH_TEXT_MAX]; /* what is wrong with the machine, as EV_HEALTH says; "" = nothing */
	int start_failures;         /* in a row; from START_FAILURES_MAX on nothing is started, but for a probe: */
	int64_t probe_at_ms;        /* not before */
	uint64_t probe;             /* the claim that is tried; 0 = none */
	int64_t probe_since_ms;
	uint64_t unkillable; /* the claim; 0 = none */
	int64_t unkillable_pid;
	char unfit[UNFIT_SIZE]; /* what of all that counts now; "" = it takes tasks */
};

/* report.c */
int report_ahead(int slots, double took_ms, double run_seconds);
/* Whether the worker is completing a long series of very short tasks, so that their results should wait for more. */
bool report_is_streaming(const struct worker *worker);
void report_ran(struct worker *worker, const struct outcome *outcome);
/* Builds the report for the given resolved claims. Its strings live as long as the plan. */
void report_write(struct worker *worker, struct rec_report *report, const struct resolved *resolved);
void report_sent(struct worker *worker, const struct zk_reply *reply); /* it is in the folder now */
/* The reply tells when the servers wrote down what we dated so. sent_ms: when we did, or later; 0 = long ago. */
void report_dated(struct worker *worker, int64_t wall_ms, int64_t mtime_ms, int64_t sent_ms);
/*
 * Now by the servers' clock, or a little later than that; 0 = not known before the first report, which is sent when a
 * claim needs it.
 */
int64_t report_servers_ms(const struct worker *worker);
bool report_due(struct worker *worker);

/* health.c */
bool health_is_unhealthy(const struct worker *worker); /* takes no new tasks */
bool health_may_start(const struct worker *worker);    /* one more, now */
void health_starting(struct worker *worker, uint64_t n);
void health_load(struct worker *worker, const struct ev_load *load);
void health_unheard(struct worker *worker);                 /* the health command has yet to speak for the first time */
void health_heard(struct worker *worker, const char *text); /* of the health command; NULL = well */
void health_started(struct worker *worker, uint64_t n);
void health_ended(struct worker *worker, uint64_t n, const struct outcome *outcome);
void health_unkillable(struct worker *worker, uint64_t n, int64_t pid);
void health_drive(struct worker *worker);

/* failure_streak.c */
/* false: it failed at once, and others may be right */
bool failure_streak_ended(struct worker *worker, const struct claim *claim);
bool failure_streak_may_start(struct worker *worker,
    const struct claim *wanted); /* else the plan is woken when it may */
void failure_streak_drive(struct worker *worker);
int failure_streak_failing(const struct worker *worker); /* classes of which all tasks fail here */
void failure_streak_report(struct worker *worker, struct rec_report *report);
