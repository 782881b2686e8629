/* SPDX-License-Identifier: Apache-2.0 */
/*
 * age.c: finds out how long tasks had been waiting before this leader took over. A task that has waited for
 * RESERVE_AFTER_MS gets capacity reserved on a worker. A new leader treats all tasks as new, so without this file that
 * wait would restart after every failover.
 *
 * The ctime of a task's znode gives its age, but reading it for every task would be too expensive. Only the first
 * waiting task of a class and priority can get a reservation, so only that task is read, only if it is still waiting
 * after SCAN_INTERVAL_MS, and only during the leader's first RESERVE_AFTER_MS.
 */
#include "core/tree/age.h"

#include <assert.h>

#include "core/tree/class.h"
#include "core/tree/condition.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"

#define SCAN_INTERVAL_MS 5000 /* interval between scans; a task that is assigned sooner is never read */

static void
on_stat(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct class *class = read->owner;
	struct segment *segment = segment_find(class->queue, read->node.seg);
	struct task *task = segment ? segment_by_name(segment, &read->node.task) : NULL;
	const struct condition *at = task ? condition_find(task->conditions, CONDITION_AT) : NULL;
	const int64_t since_ms = at && at->time_ms > reply->stat.ctime_ms ? at->time_ms : reply->stat.ctime_ms;
	const int64_t waited_ms = reply->rc == RC_OK ? clock_age(tree, since_ms) : 0;

	assert(class->age == read);
	class->age = NULL;
	read_free(tree, read);
	if (!task || task->phase != TASK_WAITING || tree->now_ms - waited_ms >= task->seen_ms)
		return;
	task->seen_ms = tree->now_ms - waited_ms;
	tree->place_due = tree->aged = true;
}

/*
 * Unless the class already has such a read, starts reading the creation time of one task: the line's first task of the
 * highest priority that still needs it. Tasks with a retry record have waited only since their last attempt.
 */
static void
read_age(struct tree *tree, struct class *class, const struct round_line *line)
{
	assert(tree->ready);
	for (int priority = PRIORITY_MAX; priority >= PRIORITY_MIN && !class->age; priority--) {
		struct task *task = heap_first(class_ready(line, priority));

		if (!task || task->aged || task->retry_exists || task->seen_ms > tree->ready_ms ||
		    (task->seen_ms > tree->now_ms - SCAN_INTERVAL_MS && !tree->once))
			continue;
		task->aged = true;
		class->age = read_start(tree, REQ_EXISTS, task_node(task), REC_NONE, false, on_stat, class);
	}
}

void
age_run(struct tree *tree)
{
	if (!tree->waiting || !tree->ready || tree->now_ms > tree->ready_ms + RESERVE_AFTER_MS)
		return;
	if (tree->now_ms >= tree->age_ms || tree->once) {
		tree->age_ms = tree->now_ms + SCAN_INTERVAL_MS;
		for (struct queue *queue = tree->queues; queue; queue = queue->hh.next)
			for (struct class *class = queue->classes; class; class = class->hh.next)
				for (const struct round_line *line = class->round.lines; line; line = line->next)
					read_age(tree, class, line);
	}
	plan_wake(tree->plan, tree->age_ms);
}
