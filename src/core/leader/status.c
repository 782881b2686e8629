/* SPDX-License-Identifier: Apache-2.0 */
/*
 * status.c: the dispatcher's data for metrics and status lines.
 */
#include <string.h>

#include "core/leader/leader.h"
#include "core/tree/claim.h"
#include "core/tree/class.h"
#include "core/tree/demand.h"
#include "core/tree/diagnose.h"
#include "core/tree/queue.h"
#include "core/tree/sharing.h"
#include "core/tree/task.h"
#include "core/tree/worker.h"

enum dispatcher_role
dispatcher_role(const struct dispatcher *d)
{
	if (d->candidacy == CANDIDACY_LEADING)
		return tree_is_reading(d->tree) ? ROLE_TAKING_OVER : ROLE_LEADER;
	if (d->candidacy == CANDIDACY_STANDBY || d->candidacy == CANDIDACY_RANK || d->candidacy == CANDIDACY_OWN)
		return ROLE_CANDIDATE;
	return ROLE_NONE;
}

/*
 * Returns the slots that claims take, rounded up. The worker's report cannot tell: it counts tasks of any size alike,
 * and the start of a task causes none.
 */
static uint64_t
count_used_slots(const struct policy_worker *load)
{
	const int64_t taken = load->free > 0 ? load->slots - load->free : load->slots;

	return (uint64_t)((taken + UNIT - 1) / UNIT);
}

static void
view_workers(const struct dispatcher *d, struct dispatcher_view *view)
{
	view->workers = HASH_COUNT(d->tree->workers);
	for (const struct worker *worker = d->tree->workers; worker; worker = worker->hh.next) {
		if (worker->live == LIVE_MISSING) {
			view->workers_lost++;
		} else if (worker->draining) {
			view->workers_draining++;
		} else {
			view->slots += (uint64_t)worker->slots;
			view->slots_used += count_used_slots(&worker->place.load);
		}
	}
}

void
dispatcher_view(const struct dispatcher *d, struct dispatcher_view *view)
{
	memset(view, 0, sizeof *view);
	view->role = dispatcher_role(d);
	view->has_leader = d->candidacy == CANDIDACY_LEADING || d->candidacy == CANDIDACY_STANDBY;
	view->epoch = d->rules.fence.number;
	view->waiting = d->tree->waiting + d->tree->bound;
	view->claimed = d->tree->claimed;
	view->delayed = d->tree->delayed.count;
	view->held = d->tree->held;
	view->frozen = d->tree->frozen;
	view->segments = d->tree->segments;
	view->set_aside = d->tree->quarantined;
	view->assigned_total = d->tree->assigned_total;
	view->revoked_total = d->revoked_total;
	view->refused_total = d->refused_total;
	view->fenced_total = d->fenced_total;
	view->elections_won_total = d->elections_won_total;
	view->elections_lost_total = d->elections_lost_total;
	view->dispatch = d->tree->dispatch;
	view->last_assign_wall_ms = d->tree->last_assign_wall_ms;
	view->last_end_wall_ms = d->tree->last_end_wall_ms;
	view_workers(d, view);
}

/*
 * Returns for how many milliseconds the queue's oldest waiting task has waited, or -1 if there is none. Only the first
 * task of each waiting list (a heap) is examined. That is slightly inexact, because a requeued task returns to its
 * original position.
 */
static int64_t
oldest_ms(const struct queue *queue, int64_t now_ms)
{
	int64_t oldest = -1;

	if (!queue->waiting)
		return -1;
	for (const struct class *class = queue->classes; class; class = class->hh.next)
		for (int priority = 0; priority <= PRIORITY_MAX; priority++)
			for (const struct round_line *line = class->round.lines; line; line = line->next) {
				const struct task *task = heap_first(class_ready(line, priority));

				if (task && now_ms - task->seen_ms > oldest)
					oldest = now_ms - task->seen_ms;
			}
	return oldest;
}

void
dispatcher_each_queue(const struct dispatcher *d, int64_t now_ms,
    void (*each)(void *context, const struct queue_view *view), void *context)
{
	demand_update(d->tree);
	sharing_update(d->tree);
	for (const struct worker *worker = d->tree->workers; worker; worker = worker->hh.next)
		for (struct claim *claim = worker->claims; claim; claim = claim->hh.next)
			claim_charge(claim, now_ms);
	for (const struct queue *queue = d->tree->queues; queue; queue = queue->hh.next) {
		const struct queue_share share = sharing_of_queue(queue);
		struct queue_view view = {
			.name = queue->name,
			.paused = queue->paused,
			.waiting = queue->waiting + queue->bound + queue->halted,
			.claimed = queue->claimed,
			.held = queue->held,
			.blocked = queue->blocked,
			.delayed = queue->delayed,
			.overdue =
			    schedule_count_overdue(queue, clock_for_deadlines(d->tree) + now_ms - d->tree->now_ms),
			.waiting_max = queue->waiting_max,
			.slots_wanted = demand_slots(queue),
			.slots_used = (double)share.slots / UNIT,
			.share = share.held,
			.share_due = share.due,
			.oldest_ms = oldest_ms(queue, now_ms),
			.counts = queue->counts,
		};
		const struct budget budget = queue->rules->memory_budget.budget;

		for (int account = 0; account < ACCOUNTS && budget.limit > 0; account++)
			view.used_percent[account] = budget_used_percent(&budget, account);
		if (!queue->gone)
			each(context, &view);
	}
}

void
dispatcher_each_schedule(const struct dispatcher *d, void (*each)(void *context, const struct schedule_view *view),
    void *context)
{
	for (const struct queue *queue = d->tree->queues; queue; queue = queue->hh.next)
		schedule_each(queue, each, context);
}

const struct problem *
dispatcher_problems(const struct dispatcher *d, int64_t now_ms, struct arena *arena)
{
	struct problem_list list = { arena, clock_for_deadlines(d->tree) + now_ms - d->tree->now_ms, NULL };

	if (dispatcher_role(d) != ROLE_LEADER)
		return NULL;
	diagnose_daemons(&list, d->tree);
	if (d->rules.repair_tree.store_down)
		problem_add_store_down(&list);
	for (const struct queue *queue = d->tree->queues; queue; queue = queue->hh.next) {
		diagnose_queue(&list, d->tree, queue);
		schedule_diagnose(&list, queue);
	}
	problem_sort(&list);
	return list.first;
}
