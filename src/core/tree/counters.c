/* SPDX-License-Identifier: Apache-2.0 */
/*
 * counters.c: updates the counters behind the dispatcher's metrics.
 */
#include "core/tree/counters.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/tree/claim.h"
#include "core/tree/clock.h"
#include "core/tree/queue.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"
#include "core/tree/worker.h"
#include "core/util/alloc.h"

void
counters_assigned(struct tree *tree, const struct claim *claim)
{
	const struct task *task = claim->task;

	assert(claim->phase == CLAIM_HELD);
	tree->assigned_total++;
	tree->last_assign_wall_ms = tree->wall_ms;
	task->segment->queue->counts.assigned++;
	histogram_add(&tree->dispatch, tree->now_ms - task->seen_ms);
}

void
counters_end(struct tree *tree, uint64_t *count)
{
	++*count;
	tree->last_end_wall_ms = tree->wall_ms;
}

static const struct tally *
tally_of(const struct worker *worker, const char *queue)
{
	for (int i = 0; i < worker->tally_count; i++)
		if (strcmp(worker->tallies[i].queue, queue) == 0)
			return &worker->tallies[i];
	return NULL;
}

/* Adds the increase since the previous report. A new queue starts at 0, and totals that have decreased are ignored. */
static void
update_tally(struct tree *tree, const struct worker *worker, const struct tally *now)
{
	const struct tally *before = tally_of(worker, now->queue);
	uint64_t done = before ? before->done : 0, failed = before ? before->failed : 0;
	const uint64_t skipped = before ? before->skipped : 0;
	struct queue *queue = queue_find(tree, now->queue);

	if (!queue || now->done < done || now->failed < failed || now->skipped < skipped)
		return;
	if (now->done == done && now->failed == failed && now->skipped == skipped)
		return;
	queue->counts.skipped += now->skipped - skipped;
	queue->counts.done += now->done - done;
	queue->counts.failed += now->failed - failed;
	queue->activity.done = activity_add(queue->activity.done, now->done - done);
	queue->activity.failed = activity_add(queue->activity.failed,
	    now->failed - failed - (now->cancelled - (before ? before->cancelled : 0)));
	tree->last_end_wall_ms = tree->wall_ms;
}

/* A change is timed by our own clock. Only for a worker's first report do we depend on that of the worker. */
static void
update_left(struct tree *tree, const struct worker *worker, const struct tally *now, int64_t clock_ahead_ms)
{
	if (!now->left.at_ms)
		return;
	const struct tally *before = tally_of(worker, now->queue);
	struct queue *queue = queue_find(tree, now->queue);
	int64_t at_ms = clock_for_deadlines(tree);

	if (!worker->tallies)
		at_ms = MIN(at_ms, now->left.at_ms - clock_ahead_ms);
	if (!queue || (before && before->left.at_ms == now->left.at_ms) || at_ms <= queue->left.at_ms)
		return;
	queue->left = (struct left_note){ task_id_of(queue->name, now->left.id.seg, now->left.id.token), at_ms };
	tree->size_changed = true; /* the record of the budget publishes it */
}

void
counters_report(struct tree *tree, struct worker *worker, const struct rec_report *report)
{
	struct tally *tallies = xcalloc(((size_t)report->counts_count + 1), sizeof *tallies);

	for (int i = 0; i < report->counts_count; i++) {
		strncpy(tallies[i].queue, report->counts[i].queue, QUEUE_NAME_MAX);
		tallies[i].done = report->counts[i].done;
		tallies[i].failed = report->counts[i].failed;
		tallies[i].cancelled = report->counts[i].cancelled;
		tallies[i].skipped = report->counts[i].skipped;
		tallies[i].left = report->counts[i].left;
		update_left(tree, worker, &tallies[i], report->clock_ahead_ms);
		/* The totals in the first report accumulated before this leader, so they are only the baseline. */
		if (worker->tallies)
			update_tally(tree, worker, &tallies[i]);
	}
	free(worker->tallies);
	worker->tallies = tallies;
	worker->tally_count = report->counts_count;
}

void
counters_failed(struct queue *queue)
{
	queue->activity.failed++;
}

void
counters_raise_activity(struct queue *queue, int64_t done, int64_t failed)
{
	if (queue->activity.done < done)
		queue->activity.done = done;
	if (queue->activity.failed < failed)
		queue->activity.failed = failed;
}

struct rec_activity
counters_take_activity(struct queue *queue)
{
	const struct rec_activity activity = queue->activity;

	queue->activity = (struct rec_activity){ 0 };
	return activity;
}
