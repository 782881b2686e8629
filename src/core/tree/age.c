/* SPDX-License-Identifier: Apache-2.0 */
/*
 * age.c: for how long tasks had waited before this leader took over. What it finds there it takes for new, so after
 * every change of leaders those that starve would wait for their reservation all over again.
 *
 * Their znodes tell, but a read for each of them would cost more than it is worth: only the first task of a line can
 * starve, so only that one is looked at, if it stays the first for a while, and only as long as that can make a
 * difference.
 */
#include "core/tree/age.h"

#include <assert.h>

#include "core/tree/class.h"
#include "core/tree/condition.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"

#define LOOK_MS 5000 /* between two looks, and what is assigned sooner is not asked for */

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

/* One that has a retry record waits since its last attempt: for how long is not asked. */
static void
read_age(struct tree *tree, struct class *class)
{
	assert(tree->ready);
	for (int priority = PRIORITY_MAX; priority >= PRIORITY_MIN && !class->age; priority--) {
		struct task *task = class->round.waiting[priority] ? heap_first(&class->ready[priority][false]) : NULL;

		if (!task || task->aged || task->retry_there || task->seen_ms > tree->ready_ms ||
		    (task->seen_ms > tree->now_ms - LOOK_MS && !tree->once))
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
		tree->age_ms = tree->now_ms + LOOK_MS;
		for (struct queue *queue = tree->queues; queue; queue = queue->hh.next)
			for (struct class *class = queue->classes; class; class = class->hh.next)
				read_age(tree, class);
	}
	plan_wake(tree->plan, tree->age_ms);
}
