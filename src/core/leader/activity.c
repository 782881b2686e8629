/* SPDX-License-Identifier: Apache-2.0 */
/*
 * activity.c: records the activity of the cluster in the znodes R/history/<hour>, for display only.
 *
 * Activity is counted in intervals of ACTIVITY_STEP_MS, called steps. When a step ends, the leader reads the record of
 * its hour, and appends the step unless the record has it already. After any failure it starts again with the read. So
 * a step is written at most once, and is never changed.
 *
 * The same transaction stores the sums of the task counters in the workers' reports as the data of R/history. The
 * number of tasks that have ended since is the current sum minus the stored one; the difference is too small if a
 * worker has left, but never too large. Clients show the unfinished step in this way, and a new leader recovers what
 * its predecessor had counted.
 */
#include <stdlib.h>
#include <string.h>

#include "core/leader/txn.h"
#include "core/tree/counters.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/worker.h"

#define SAMPLE_MS 10000      /* interval for sampling slot usage; each sample visits every worker */
#define WRITE_PAUSE_MS 10000 /* retry delay after a failed write; the record is not urgent */

static int64_t
step_start(int64_t time_ms)
{
	return time_ms - time_ms % ACTIVITY_STEP_MS;
}

static struct rec_step
copy_step(struct arena *arena, const struct rec_step *step)
{
	struct rec_activity *queues = arena_alloc(arena, (size_t)(step->queue_count + 1) * sizeof *queues);
	struct rec_step copy = *step;

	for (int i = 0; i < step->queue_count; i++) {
		queues[i] = step->queues[i];
		queues[i].queue = arena_string(arena, queues[i].queue);
	}
	copy.queues = queues;
	return copy;
}

/* Returns the index of the queue in the step, or queue_count. */
static int
find_queue(const struct rec_step *step, const char *queue)
{
	int i = 0;

	while (i < step->queue_count && strcmp(step->queues[i].queue, queue) != 0)
		i++;
	return i;
}

/*
 * Sums the workers' counters of ended tasks per queue. With more than ACTIVITY_TOTALS_MAX queues, returns a zeroed
 * struct.
 */
static struct rec_step
sum_reports(struct dispatcher *d, struct arena *arena)
{
	struct rec_activity *queues = arena_alloc(arena, ACTIVITY_TOTALS_MAX * sizeof *queues);
	struct rec_step totals = { .start_ms = d->rules.activity.start_ms, .queues = queues };

	for (const struct worker *worker = d->tree->workers; worker; worker = worker->hh.next)
		for (int i = 0; i < worker->tally_count; i++) {
			const struct tally *tally = &worker->tallies[i];
			const int at = find_queue(&totals, tally->queue);

			if (at == ACTIVITY_TOTALS_MAX)
				return (struct rec_step){ 0 };
			if (at == totals.queue_count)
				queues[totals.queue_count++] =
				    (struct rec_activity){ .queue = arena_string(arena, tally->queue) };
			queues[at].done = activity_add(queues[at].done, tally->done);
			queues[at].failed = activity_add(queues[at].failed, tally->failed - tally->cancelled);
		}
	return totals;
}

static void
set_totals(struct dispatcher *d, struct txn *txn, const struct rec_step *totals)
{
	struct rec_step *copy = arena_alloc(&d->plan->arena, sizeof *copy);

	*copy = copy_step(&d->plan->arena, totals);
	txn_set(txn, node_plain(NODE_ACTIVITY), ANY_VERSION,
	    &(struct record){ .kind = REC_STEPS, .activity = { copy, 1 } });
}

/* ---- taking over ---- */

/*
 * Recovers the tasks that ended in the current interval before this leader took over: the workers' counters now, minus
 * those stored in R/history. Both that difference and the leader's own count are lower bounds, so the larger is used.
 */
static void
on_totals_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	const struct rec_step now = sum_reports(d, &d->plan->arena);

	read_free(tree, read);
	d->rules.activity.busy = false;
	if (reply->rc != RC_OK)
		return;
	const struct rec_step stored =
	    activity_totals(reply->bad ? NULL : &reply->record.activity, reply->stat.version, reply->stat.ctime_ms);
	if (stored.start_ms != d->rules.activity.start_ms) {
		set_totals(d, txn_new(d, "activity", NULL, NULL), &now);
		return;
	}
	for (int i = 0; i < now.queue_count; i++) {
		struct queue *queue = queue_find(tree, now.queues[i].queue);
		const int at = find_queue(&stored, now.queues[i].queue);
		const struct rec_activity before =
		    at < stored.queue_count ? stored.queues[at] : (struct rec_activity){ 0 };

		if (queue)
			counters_raise_activity(queue, now.queues[i].done - before.done,
			    now.queues[i].failed - before.failed);
	}
}

/* ---- counting ---- */

static void
sample_slots(struct dispatcher *d)
{
	struct dispatcher_view view;

	dispatcher_view(d, &view);
	d->rules.activity.sample_ms = d->now_ms + SAMPLE_MS;
	d->rules.activity.samples++;
	d->rules.activity.slots_sum += (int64_t)view.slots;
	d->rules.activity.taken_sum += (int64_t)view.slots_used;
}

static int64_t
weight_of(const struct rec_activity *activity)
{
	return activity->submitted + activity->done + activity->failed + activity->waiting;
}

/* Sorts the busiest queue first. */
static int
compare_activities(const void *a, const void *b)
{
	const struct rec_activity *one = a, *other = b;

	if (weight_of(one) != weight_of(other))
		return weight_of(one) > weight_of(other) ? -1 : 1;
	return strcmp(one->queue, other->queue);
}

/*
 * Moves the activity counters of the queues into step, and resets them. Idle queues are left out, and those beyond the
 * ACTIVITY_QUEUES_MAX busiest are merged into one entry.
 */
static void
collect_queues(struct dispatcher *d, struct arena *arena, struct rec_step *step)
{
	struct rec_activity *queues = arena_alloc(arena, (HASH_COUNT(d->tree->queues) + 1) * sizeof *queues);
	int count = 0;

	for (struct queue *queue = d->tree->queues; queue; queue = queue->hh.next) {
		queues[count] = counters_take_activity(queue);
		queues[count].queue = arena_string(arena, queue->name);
		queues[count].waiting = (int64_t)queue->waiting + queue->bound;
		count += weight_of(&queues[count]) > 0;
	}
	qsort(queues, (size_t)count, sizeof *queues, compare_activities);
	for (; count > ACTIVITY_QUEUES_MAX + 1; count--) {
		struct rec_activity *rest = &queues[ACTIVITY_QUEUES_MAX];

		rest->queue = ACTIVITY_OTHER_QUEUES;
		rest->submitted += queues[count - 1].submitted;
		rest->done += queues[count - 1].done;
		rest->failed += queues[count - 1].failed;
		rest->waiting += queues[count - 1].waiting;
	}
	step->queues = queues;
	step->queue_count = count;
}

/*
 * Ends the current interval, marks it for writing, and begins the one at next_ms. If the previous interval is still
 * unwritten, it is dropped and leaves a gap in the record.
 */
static void
end_step(struct dispatcher *d, int64_t next_ms)
{
	struct activity_rule *activity = &d->rules.activity;
	const bool skipped = next_ms != activity->start_ms + ACTIVITY_STEP_MS;

	arena_reset(&activity->arena);
	activity->ended = (struct rec_step){
		.start_ms = activity->start_ms,
		.partial = activity->taken_over || skipped,
		.slots = (activity->slots_sum + activity->samples / 2) / activity->samples,
		.slots_used = (double)activity->taken_sum / (double)activity->samples,
	};
	collect_queues(d, &activity->arena, &activity->ended);
	activity->start_ms = next_ms;
	activity->totals = sum_reports(d, &activity->arena);
	activity->taken_over = skipped;
	activity->unwritten = true;
	activity->samples = activity->slots_sum = activity->taken_sum = 0;
}

/* ---- writing ---- */

static int
compare_hours(const void *a, const void *b)
{
	return (*(const uint32_t *)a > *(const uint32_t *)b) - (*(const uint32_t *)a < *(const uint32_t *)b);
}

/*
 * Deletes the oldest hours beyond ACTIVITY_HOURS_KEPT. The limit is a number of znodes and not an age, so that a wrong
 * clock cannot delete them all.
 */
static void
on_hours_listed(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	uint32_t *hours = arena_alloc(&tree->plan->arena, (size_t)(reply->child_count + 1) * sizeof *hours);
	int count = 0;

	read_free(tree, read);
	for (int i = 0; reply->rc == RC_OK && i < reply->child_count; i++)
		if (reply->children[i].kind == NODE_HOUR)
			hours[count++] = reply->children[i].hour;
	qsort(hours, (size_t)count, sizeof *hours, compare_hours);
	/* Only one hour is added at a time, so deleting up to two each time eventually removes any excess. */
	for (int i = 0; i < count - ACTIVITY_HOURS_KEPT && i < 2; i++)
		txn_delete(txn_new(tree->leader, "activity", NULL, NULL), node_hour(hours[i] * HOUR_MS), ANY_VERSION);
}

/*
 * Handles the reply to writing an interval. Whatever the outcome, the hour's record is read again, and the interval
 * counts as written only when that read finds it.
 */
static void
on_written(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	d->rules.activity.busy = false;
	d->rules.activity.not_before_ms = reply->rc == RC_OK ? 0 : d->now_ms + WRITE_PAUSE_MS;
	if (reply->rc == RC_OK && txn->flag)
		read_start(d->tree, REQ_LIST, node_plain(NODE_ACTIVITY), REC_NONE, false, on_hours_listed, NULL);
}

static void
on_hour_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct activity_rule *activity = &d->rules.activity;
	const struct node hour = node_hour(activity->ended.start_ms);
	const bool usable = hour.hour == read->node.hour && (reply->rc == RC_OK || reply->rc == RC_NONODE);
	const int count = reply->rc == RC_OK && !reply->bad ? reply->record.activity.step_count : 0;
	struct rec_step *steps = arena_alloc(&d->plan->arena, (size_t)(count + 1) * sizeof *steps);

	read_free(tree, read);
	for (int i = 0; usable && i < count; i++) {
		steps[i] = copy_step(&d->plan->arena, &reply->record.activity.steps[i]);
		if (steps[i].start_ms >= activity->ended.start_ms || count == ACTIVITY_STEPS)
			activity->unwritten = false;
	}
	activity->busy = usable && activity->unwritten;
	activity->not_before_ms = d->now_ms + WRITE_PAUSE_MS;
	if (!activity->busy)
		return;
	steps[count] = copy_step(&d->plan->arena, &activity->ended);
	const struct record record = { .kind = REC_STEPS, .activity = { steps, count + 1 } };
	struct txn *txn = txn_new(d, "activity", on_written, NULL);

	txn->flag = reply->rc == RC_NONODE;
	if (txn->flag)
		txn_create(txn, hour, &record);
	else
		txn_set(txn, hour, reply->stat.version, &record);
	set_totals(d, txn, &activity->totals);
}

void
activity_run(struct dispatcher *d)
{
	struct activity_rule *activity = &d->rules.activity;
	const int64_t server_ms = clock_for_deadlines(d->tree);

	if (!d->tree->ready || !d->rules.fence.number || server_ms < ACTIVITY_STEP_MS)
		return;
	if (!activity->start_ms) {
		activity->start_ms = step_start(server_ms);
		activity->taken_over = !d->rules.fence.first;
		activity->busy = true;
		read_start(d->tree, REQ_GET, node_plain(NODE_ACTIVITY), REC_STEPS, false, on_totals_read, NULL);
	}
	/*
	 * End the interval when its time is over. A clock that was set back does so only if it moved by more than an
	 * interval.
	 */
	if (server_ms >= activity->start_ms + ACTIVITY_STEP_MS || server_ms < activity->start_ms - ACTIVITY_STEP_MS)
		end_step(d, step_start(server_ms));
	if (!activity->samples || d->now_ms >= activity->sample_ms)
		sample_slots(d);
	plan_wake(d->plan, d->now_ms + activity->start_ms + ACTIVITY_STEP_MS - server_ms);
	if (!activity->unwritten || activity->busy)
		return;
	activity->busy = true;
	read_want_at(d->tree,
	    read_new(d->tree, REQ_GET, node_hour(activity->ended.start_ms), REC_STEPS, false, on_hour_read, NULL),
	    activity->not_before_ms);
}

void
activity_stop(struct dispatcher *d)
{
	arena_free(&d->rules.activity.arena);
}
