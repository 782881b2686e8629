/* SPDX-License-Identifier: Apache-2.0 */
/*
 * halt.c: finds the regular runs of a halted queue, and has its other tasks moved to TASK_HALTED.
 *
 * Placement cannot do this by closing classes, as it does for back pressure, because a regular run has the same class
 * as the tasks of users. Only the table of its schedule shows that a task is a regular run.
 */
#include "core/leader/leader.h"
#include "core/tree/match.h"
#include "core/tree/queue.h"
#include "core/tree/task.h"
#include "core/tree/worker.h"

#define POLL_INTERVAL_MS 200 /* the delay that a halt adds to the start of a regular run */

/* A worker may hold a thousand tasks for a failover, whose results would be stuck too. */
static void
recall_prefetched_tasks(struct tree *tree)
{
	for (struct worker *worker = tree->workers; worker; worker = worker->hh.next) {
		match_inspect(tree, worker);
		recall_surplus(worker);
	}
}

void
halt_run(struct dispatcher *d)
{
	for (struct queue *queue = d->tree->queues; queue; queue = queue->hh.next) {
		struct halt_queue *state = &queue->rules->halt;

		if (queue->halt == HALT_USERS && (queue->halt_changed || d->now_ms >= state->poll_ms)) {
			state->poll_ms = d->now_ms + POLL_INTERVAL_MS;
			schedule_mark_regular_runs(queue);
		}
		if (queue->halt == HALT_USERS && queue->halted > 0)
			plan_wake(d->plan, state->poll_ms);
		if (!queue->halt_changed)
			continue;
		task_apply_halt(d->tree, queue);
		if (queue->halt != HALT_NONE && !state->was_halted)
			recall_prefetched_tasks(d->tree);
		state->was_halted = queue->halt != HALT_NONE;
		plan_wake(d->plan, d->now_ms + 1); /* the rules for jobs and requests have already run in this step */
	}
}
