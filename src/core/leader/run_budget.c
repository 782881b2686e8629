/* SPDX-License-Identifier: Apache-2.0 */
/*
 * run_budget.c: adds the latest runs of schedules to the estimates of memory_budget.c; see run_budget.h.
 */
#include "core/leader/leader.h"
#include "core/tree/queue.h"

#define RUN_PERIOD_MS (2 * LIST_PAUSE_MAX_MS) /* within this time, a new task is listed and measured */

static int64_t
count_run_bytes(const struct rec_schedule *schedule)
{
	return schedule->job ? budget_job_bytes(schedule->job) : ZNODE_BYTES + (int64_t)schedule->task.len;
}

static void
forget_measured_runs(struct run_budget_rule *rule, int64_t now_ms)
{
	const int64_t period = now_ms / RUN_PERIOD_MS;

	if (period == rule->period)
		return;
	rule->earlier_bytes = period == rule->period + 1 ? rule->bytes : 0;
	rule->bytes = 0;
	rule->period = period;
}

struct budget
run_budget_view(const struct dispatcher *d, const struct queue *queue)
{
	const struct budget budget = queue->rules->memory_budget.budget;

	return budget.limit > 0 ? budget : budget_of_queue(&d->tree->budget, queue->name);
}

/* Many schedules are due at the same moment, and must not all be given the same room. */
enum run_room
run_budget_check(struct dispatcher *d, const struct queue *queue, const struct rec_schedule *schedule)
{
	struct run_budget_rule *rule = &d->rules.run_budget;
	const struct budget budget = run_budget_view(d, queue);
	const int64_t spare_bytes = budget_run_room(&budget) - count_run_bytes(schedule);

	if (spare_bytes < 0)
		return RUN_DOES_NOT_FIT;
	forget_measured_runs(rule, d->now_ms);
	return rule->bytes + rule->earlier_bytes <= spare_bytes ? RUN_FITS : RUN_MAY_FIT;
}

void
run_budget_add(struct dispatcher *d, const struct rec_schedule *schedule)
{
	forget_measured_runs(&d->rules.run_budget, d->now_ms);
	d->rules.run_budget.bytes += count_run_bytes(schedule);
}
