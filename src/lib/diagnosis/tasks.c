/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tasks.c: finds waiting tasks that no worker matches, and detects a leader that keeps its session but assigns nothing
 * because its process is stopped or has a bug.
 */
#include "config.h"

#include "core/tree/claim.h"
#include "core/tree/class.h"
#include "core/tree/queue.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"
#include "core/tree/waiting.h"
#include "lib/diagnosis/doctor.h"
#include "lib/diagnosis/finding.h"
#include "lib/methods/cluster/queue.h"
#include "lib/methods/cluster/worker.h"
#include "lib/reader/describe.h"

#define WAITING_SAMPLES 100 /* waiting tasks examined per queue */
#define PAUSE_FIRST_MS 500  /* between two snapshots; it doubles each time */
#define PAUSE_MAX_MS 4000

struct survey {
	struct facts *facts;
	struct tree_snapshot snapshot;
	/* the tasks that the leader should have assigned next, by the first snapshot */
	struct task_id ready[STALLED_MAX];
	int count;
	bool moved; /* at least one of those tasks is no longer ready */
};

static struct task_id
id_of(const struct task *task)
{
	return task_id_of(task->segment->queue->name, task->segment->seg, task->token);
}

static void
find_misfits(const struct tree_snapshot *snapshot, json_t *item)
{
	const struct queue *queue = queue_find(tree_snapshot_tree(snapshot), get_string(item, "name"));
	int checked = 0, unmatched = 0;

	for (const struct segment *segment = queue->segments; segment; segment = segment->hh.next)
		for (uint32_t i = 0; i < segment->task_count && checked < WAITING_SAMPLES; i++) {
			const struct task *task = segment->tasks[i];
			const struct task_id id = id_of(task);

			if (task->is_job || waiting_state(task) != STATE_WAITING)
				continue;
			checked++;
			if (tree_snapshot_reason(snapshot, task) == REASON_NO_MATCH && unmatched++ == 0)
				put_id(item, "unmatched_id", &id);
		}
	put_int(item, "checked", checked);
	put_int(item, "unmatched", unmatched);
}

/* Notifications are the only hook tasks with retries, so a delayed hook task is one whose delivery has failed. */
static void
find_undelivered(const struct tree_snapshot *snapshot, json_t *item)
{
	const struct queue *queue = queue_find(tree_snapshot_tree(snapshot), get_string(item, "name"));
	int count = 0;

	for (const struct segment *segment = queue->segments; segment; segment = segment->hh.next)
		for (uint32_t i = 0; i < segment->task_count; i++) {
			const struct task *task = segment->tasks[i];
			const struct task_id id = id_of(task);

			if (waiting_state(task) == STATE_DELAYED && task->class->round.place.placing.hook &&
			    count++ == 0)
				put_id(item, "notification", &id);
		}
	put_int(item, "undelivered", count);
}

static void
evaluate_first(void *context)
{
	struct survey *survey = context;
	const struct tree_snapshot *snapshot = &survey->snapshot;

	EACH_ITEM (queue, survey->facts->queues) {
		find_misfits(snapshot, queue);
		find_undelivered(snapshot, queue);
	}
	for (const struct worker *worker = tree_snapshot_tree(snapshot)->workers; worker; worker = worker->hh.next)
		for (int i = 0; i < worker->picked_count && survey->count < STALLED_MAX; i++)
			if (tree_snapshot_reason(snapshot, worker->picked[i]->task) == REASON_READY)
				survey->ready[survey->count++] = id_of(worker->picked[i]->task);
}

static void
evaluate_again(void *context)
{
	struct survey *survey = context;

	for (int i = 0; i < survey->count; i++) {
		const struct task *task = tree_snapshot_task(&survey->snapshot, &survey->ready[i]);

		survey->moved |= !task || tree_snapshot_reason(&survey->snapshot, task) != REASON_READY;
	}
}

static int
watch_ready_tasks(struct zkq_call *call, struct survey *survey)
{
	const int64_t began_ms = link_now_ms();
	char id[ID_MAX + 1];

	for (int64_t pause_ms = PAUSE_FIRST_MS; pause_ms <= PAUSE_MAX_MS; pause_ms *= 2) {
		/*
		 * If the next pause would exceed the call's timeout, stop without deciding whether the leader is
		 * stalled.
		 */
		if (link_now_ms() + pause_ms - began_ms >= call->timeout_ms)
			return ZKQ_OK;
		int error = call_sleep(call, pause_ms);
		call->polling = false;
		call_progress(call);
		if (error == ZKQ_OK)
			error = tree_snapshot_load(call, &survey->snapshot);
		if (error == ZKQ_OK)
			observer_evaluate(survey->snapshot.observer, evaluate_again, survey);
		tree_snapshot_free(&survey->snapshot);
		if (error != ZKQ_OK || survey->moved)
			return error;
	}
	id_write(&survey->ready[0], id);
	survey->facts->stalled = survey->count;
	survey->facts->stalled_ms = link_now_ms() - began_ms;
	survey->facts->stalled_id = arena_string(&call->arena, id);
	return ZKQ_OK;
}

int
doctor_read_tasks(struct doctor *doctor)
{
	struct facts *facts = &doctor->facts;
	struct survey survey = { .facts = facts };
	int error = tree_snapshot_load(doctor->call, &survey.snapshot);

	if (error == ZKQ_OK) {
		facts->workers = describe_workers(&survey.snapshot);
		error = describe_queues(doctor->call, &survey.snapshot, true, &facts->queues);
		observer_evaluate(survey.snapshot.observer, evaluate_first, &survey);
	}
	tree_snapshot_free(&survey.snapshot);
	if (error != ZKQ_OK || survey.count == 0 || json_array_size(facts->dispatchers) == 0)
		return error;
	return watch_ready_tasks(doctor->call, &survey);
}
