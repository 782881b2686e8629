/* SPDX-License-Identifier: Apache-2.0 */
/*
 * report.c: converts the dispatcher's state to readiness checks and metrics; see report.h.
 */
#include "config.h"

#include "dispatcher/report.h"

#include <stddef.h>
#include <stdint.h>

#include "core/dispatcher.h"
#include "core/model/budget.h"
#include "daemon/snapshot.h"
#include "io/clock.h"

/* The queues to export. All queues beyond METRICS_QUEUES_MAX are summed in the last entry. */
struct queues {
	struct queue_view list[METRICS_QUEUES_MAX + 1];
	int count;
};

/* Maps each counter of struct queue_view to its metric and the value of its second label. */
static const struct count {
	size_t offset;
	enum metric metric;
	const char *word;
} counts[] = {
#define COUNT(member) offsetof(struct queue_view, member)
	{ COUNT(waiting), METRIC_TASKS, "waiting" },
	{ COUNT(claimed), METRIC_TASKS, "running" },
	{ COUNT(held), METRIC_TASKS, "held" },
	{ COUNT(blocked), METRIC_TASKS, "blocked" },
	{ COUNT(delayed), METRIC_TASKS, "delayed" },
	{ COUNT(waiting_max), METRIC_LIMIT, NULL },
	{ COUNT(slots_wanted), METRIC_SLOTS_WANTED, NULL },
	{ COUNT(counts.submitted), METRIC_SUBMITTED, NULL },
	{ COUNT(counts.assigned), METRIC_ASSIGNED, NULL },
	{ COUNT(counts.done), METRIC_FINISHED, "done" },
	{ COUNT(counts.failed), METRIC_FINISHED, "failed" },
	{ COUNT(counts.cancelled), METRIC_FINISHED, "cancelled" },
	{ COUNT(counts.lost), METRIC_FINISHED, "lost" },
	{ COUNT(counts.expired), METRIC_FINISHED, "expired" },
	{ COUNT(counts.skipped), METRIC_FINISHED, "skipped" },
	{ COUNT(counts.retried), METRIC_RETRIES, "failed" },
	{ COUNT(counts.timed_out), METRIC_RETRIES, "timeout" },
	{ COUNT(counts.worker_lost), METRIC_RETRIES, "worker_lost" },
	{ COUNT(overdue), METRIC_SCHEDULES_OVERDUE, NULL },
#undef COUNT
};

#define COUNTS (sizeof counts / sizeof counts[0])

static uint64_t *
count_of(const struct queue_view *view, size_t row)
{
	return (uint64_t *)((char *)view + counts[row].offset);
}

static void
add_queue(void *context, const struct queue_view *view)
{
	struct queues *queues = context;
	struct queue_view *other = &queues->list[METRICS_QUEUES_MAX];

	if (queues->count < METRICS_QUEUES_MAX) {
		queues->list[queues->count++] = *view;
		return;
	}
	if (queues->count == METRICS_QUEUES_MAX) {
		queues->count++;
		*other = *view;
		other->name = METRICS_QUEUE_OTHER;
		return;
	}
	other->paused = other->paused && view->paused;
	other->slots_used += view->slots_used;
	other->counts.slot_seconds += view->counts.slot_seconds;
	other->share += view->share;
	other->share_due += view->share_due;
	if (view->oldest_ms > other->oldest_ms)
		other->oldest_ms = view->oldest_ms;
	for (int account = 0; account < ACCOUNTS; account++)
		if (view->used_percent[account] > other->used_percent[account])
			other->used_percent[account] = view->used_percent[account];
	for (size_t i = 0; i < COUNTS; i++)
		*count_of(other, i) += *count_of(view, i);
}

/* Iterates by metric and then by queue, because all samples of a metric must be consecutive. */
static void
collect_queues(const struct queues *queues, struct metrics *metrics)
{
	const struct queue_view *first = queues->list, *end = first + queues->count, *q;

	for (size_t i = 0; i < COUNTS; i++)
		for (q = first; q < end; q++)
			metrics_add(metrics, counts[i].metric, (double)(int64_t)*count_of(q, i), q->name,
			    counts[i].word);
	for (q = first; q < end; q++)
		metrics_add(metrics, METRIC_OLDEST, q->oldest_ms > 0 ? (double)q->oldest_ms / 1000 : 0, q->name, NULL);
	for (q = first; q < end; q++)
		metrics_add(metrics, METRIC_PAUSED, q->paused, q->name, NULL);
	for (q = first; q < end; q++)
		metrics_add(metrics, METRIC_QUEUE_SLOTS_USED, q->slots_used, q->name, NULL);
	for (q = first; q < end; q++)
		metrics_add(metrics, METRIC_SLOT_SECONDS, q->counts.slot_seconds, q->name, NULL);
	for (q = first; q < end; q++)
		metrics_add(metrics, METRIC_SHARE, q->share, q->name, NULL);
	for (q = first; q < end; q++)
		metrics_add(metrics, METRIC_SHARE_DUE, q->share_due, q->name, NULL);
	for (q = first; q < end; q++)
		for (int account = 0; account < ACCOUNTS; account++)
			metrics_add(metrics, METRIC_BUDGET_USED, q->used_percent[account] / 100.0, q->name,
			    budget_account_word(account));
}

struct schedules {
	struct metrics *metrics;
	int count;
};

static void
add_schedule(void *context, const struct schedule_view *view)
{
	struct schedules *schedules = context;

	if (schedules->count++ < METRICS_SCHEDULES_MAX)
		metrics_add(schedules->metrics, METRIC_SCHEDULE_DONE, (double)view->done_ms / 1000, view->queue,
		    view->name);
}

static void
collect_problems(const struct dispatcher *dispatcher, struct metrics *metrics)
{
	struct arena arena = { 0 };
	int counts_by_code[PROBLEM_CODES] = { 0 };

	for (const struct problem *problem = dispatcher_problems(dispatcher, clock_boot_ms(), &arena); problem;
	     problem = problem->next)
		counts_by_code[problem->code]++;
	/* A 0 for a problem that the leader cannot see would deny it. */
	for (int code = 0; code < PROBLEM_CODES; code++)
		if (problem_types[code].seen_by == SEEN_BY_ALL)
			metrics_add(metrics, METRIC_PROBLEMS, counts_by_code[code], problem_types[code].code,
			    problem_types[code].level);
	arena_free(&arena);
}

static void
collect_leader(const struct dispatcher *dispatcher, const struct dispatcher_view *view, struct metrics *metrics)
{
	static struct queues queues; /* too large for the stack */

	metrics_value(metrics, METRIC_EPOCH, (double)view->epoch);
	queues.count = 0;
	dispatcher_each_queue(dispatcher, clock_boot_ms(), add_queue, &queues);
	collect_queues(&queues, metrics);
	dispatcher_each_schedule(dispatcher, add_schedule, &(struct schedules){ .metrics = metrics });
	collect_problems(dispatcher, metrics);
	metrics_histogram(metrics, METRIC_DISPATCH, &view->dispatch, NULL);
	metrics_add(metrics, METRIC_FENCED, (double)view->fenced_total, "election", NULL);
	metrics_add(metrics, METRIC_FENCED, (double)(view->refused_total - view->fenced_total), "other", NULL);
	metrics_value(metrics, METRIC_QUARANTINED, (double)view->set_aside);
	metrics_add(metrics, METRIC_WORKERS, (double)(view->workers - view->workers_draining - view->workers_lost),
	    "up", NULL);
	metrics_add(metrics, METRIC_WORKERS, (double)view->workers_draining, "draining", NULL);
	metrics_add(metrics, METRIC_WORKERS, (double)view->workers_lost, "lost", NULL);
	metrics_value(metrics, METRIC_SLOTS, (double)view->slots);
	metrics_value(metrics, METRIC_SLOTS_USED, (double)view->slots_used);
	metrics_value(metrics, METRIC_LAST_DISPATCH, (double)view->last_assign_wall_ms / 1000);
	metrics_value(metrics, METRIC_LAST_FINISH, (double)view->last_end_wall_ms / 1000);
}

void
report_collect(const struct dispatcher *dispatcher, struct snapshot *snapshot)
{
	struct metrics *metrics = &snapshot->metrics;
	struct dispatcher_view view;

	dispatcher_view(dispatcher, &view);
	bool leads = view.role == ROLE_LEADER || view.role == ROLE_TAKING_OVER;
	snapshot_check(snapshot, "role", view.role == ROLE_LEADER || view.role == ROLE_CANDIDATE,
	    leads ? "is taking over as leader" : "has not joined the election yet");
	metrics_value(metrics, METRIC_IS_LEADER, leads);
	metrics_value(metrics, METRIC_HAS_LEADER, view.has_leader);
	metrics_add(metrics, METRIC_ELECTIONS, (double)view.elections_won_total, "won", NULL);
	metrics_add(metrics, METRIC_ELECTIONS, (double)view.elections_lost_total, "lost", NULL);
	if (leads)
		collect_leader(dispatcher, &view, metrics);
}
