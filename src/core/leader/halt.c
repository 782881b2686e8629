/* SPDX-License-Identifier: Apache-2.0 */
/*
 * halt.c: moves tasks into and out of TASK_HALTED.
 *
 * Placement cannot do this by closing classes, as it does for back pressure, because a regular run has the same class
 * as the tasks of users. Only the table of its schedule shows that a task is a regular run.
 */
#include "core/leader/leader.h"
#include "core/tree/job.h"
#include "core/tree/queue.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"

#define POLL_INTERVAL_MS 200 /* the delay that a halt adds to the start of a regular run */

static void
mark_regular_runs(void *context, const struct rec_cursor *table)
{
	struct queue *queue = context;

	for (const struct rec_try *try = table->live; try < table->live + table->live_count; try++) {
		struct task *task = try->by_user ? NULL : segment_find_task(queue, &try->id);

		if (!task || task->is_regular_run)
			continue;
		task->is_regular_run = true;
		queue->halt_changed = true;
	}
}

static bool
is_in_wrong_phase(const struct task *task)
{
	if (task->phase == TASK_HALTED)
		return !task_is_halted(task);
	return (task->phase == TASK_WAITING || task->phase == TASK_BOUND) && task_is_halted(task);
}

/* The order of submission matters, because a job admits its members as they become ready. */
static void
update_phases(struct tree *tree, struct queue *queue)
{
	queue->halt_changed = false;
	for (const struct segment *segment = queue->segments; segment; segment = segment->hh.next)
		for (uint32_t i = 0; i < segment->task_count && !segment->gone; i++)
			if (is_in_wrong_phase(segment->tasks[i]))
				task_proceed(tree, segment->tasks[i]);
}

void
halt_run(struct dispatcher *d)
{
	for (struct queue *queue = d->tree->queues; queue; queue = queue->hh.next) {
		struct halt_queue *state = &queue->rules->halt;

		if (queue->halt == HALT_USERS && (queue->halt_changed || d->now_ms >= state->poll_ms)) {
			state->poll_ms = d->now_ms + POLL_INTERVAL_MS;
			schedule_each_table(queue, mark_regular_runs, queue);
		}
		if (queue->halt == HALT_USERS && queue->halted > 0)
			plan_wake(d->plan, state->poll_ms);
		if (!queue->halt_changed)
			continue;
		update_phases(d->tree, queue);
		plan_wake(d->plan, d->now_ms + 1); /* the rules for jobs and requests have already run in this step */
	}
}
