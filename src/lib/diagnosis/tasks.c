/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tasks.c: reads the list of problems, and detects a leader that keeps its session but assigns nothing because its
 * process is stopped or has a bug.
 *
 * The leader counts as stalled only if all the tasks that it should have assigned next stay ready in every later
 * snapshot.
 */
#include "config.h"

#include <assert.h>

#include "core/tree/claim.h"
#include "core/tree/queue.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"
#include "lib/diagnosis/doctor.h"
#include "lib/diagnosis/problems.h"
#include "lib/reader/budget.h"
#include "lib/reader/describe.h"

#define PAUSE_FIRST_MS 500 /* between two snapshots; it doubles each time */
#define PAUSE_MAX_MS 4000

struct survey {
	struct facts *facts;
	const struct tree_snapshot *snapshot; /* the one that is being evaluated */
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
evaluate_first(void *context)
{
	struct survey *survey = context;
	const struct tree_snapshot *snapshot = survey->snapshot;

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
		const struct task *task = tree_snapshot_task(survey->snapshot, &survey->ready[i]);

		survey->moved |= !task || tree_snapshot_reason(survey->snapshot, task) != REASON_READY;
	}
}

static int
recheck_after(struct zkq_call *call, struct survey *survey, int64_t pause_ms)
{
	struct tree_snapshot snapshot = { 0 };
	int error = call_sleep(call, pause_ms);

	/* Undo the effect of call_sleep() on the timeout, which a large snapshot could otherwise exceed. */
	call->polling = false;
	call_progress(call);

	if (error == ZKQ_OK)
		error = tree_snapshot_load(call, &snapshot);
	if (error == ZKQ_OK) {
		survey->snapshot = &snapshot;
		observer_evaluate(snapshot.observer, evaluate_again, survey);
		survey->snapshot = NULL;
	}

	tree_snapshot_free(&snapshot);
	return error;
}

static int
watch_ready_tasks(struct zkq_call *call, struct survey *survey)
{
	const int64_t began_ms = link_now_ms();
	char id[ID_MAX + 1];

	assert(survey->count > 0);
	for (int64_t pause_ms = PAUSE_FIRST_MS; pause_ms <= PAUSE_MAX_MS; pause_ms *= 2) {
		/*
		 * If the next pause would exceed the call's timeout, stop without deciding whether the leader is
		 * stalled.
		 */
		if (link_now_ms() + pause_ms - began_ms >= call->timeout_ms)
			return ZKQ_OK;
		const int error = recheck_after(call, survey, pause_ms);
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
	struct diagnosis diagnosis;
	struct survey survey = { .facts = facts, .snapshot = &diagnosis.list.snapshot };
	int error = diagnosis_run(doctor->call, 0, &diagnosis);

	if (error == ZKQ_OK)
		observer_evaluate(survey.snapshot->observer, evaluate_first, &survey);
	facts->problems = json_incref(diagnosis.problems);
	facts->dispatchers = json_incref(diagnosis.parts.dispatchers);
	facts->workers = json_incref(diagnosis.parts.workers);
	facts->stores = json_incref(diagnosis.stores);
	facts->queues = json_incref(diagnosis.parts.queues);
	facts->schedules = json_incref(diagnosis.parts.schedules);
	diagnosis_free(&diagnosis);
	if (error == ZKQ_OK)
		error = budget_read(doctor->call, &facts->budget);
	if (error != ZKQ_OK || survey.count == 0 || json_array_size(facts->dispatchers) == 0)
		return error;
	return watch_ready_tasks(doctor->call, &survey);
}
