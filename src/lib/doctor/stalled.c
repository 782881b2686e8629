/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/doctor/stalled.h"

#include "core/tree/claim.h"
#include "core/tree/queue.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"
#include "lib/doctor/facts.h"
#include "lib/handle/loop.h"
#include "lib/handle/snapshot.h"

#define PAUSE_FIRST_MS 500 /* between two looks; doubled each time up to: */
#define PAUSE_MAX_MS 4000

/* The tasks that are next: those that the first look has found. */
struct ready {
	struct task_id ids[STALLED_MAX];
	int count;
	int left; /* of these: still next in the last look */
};

struct ready_query {
	struct query query;
	struct tree_snapshot look;
	struct ready *ready;
};

static void
note_ready(struct tree_snapshot *look, struct ready *ready)
{
	for (const struct worker *worker = tree_snapshot_tree(look)->workers; worker; worker = worker->hh.next)
		for (int i = 0; i < worker->picked_count && ready->count < STALLED_MAX; i++) {
			const struct task *task = worker->picked[i]->task;

			if (tree_snapshot_reason(look, task) == REASON_READY)
				ready->ids[ready->count++] =
				    task_id_of(task->segment->queue->name, task->segment->seg, task->token);
		}
	ready->left = ready->count;
}

static void
fetch_ready(void *context)
{
	struct ready_query *query = context;
	struct ready *ready = query->ready;

	if (!ready->count) {
		note_ready(&query->look, ready);
		return;
	}
	ready->left = 0;
	for (int i = 0; i < ready->count; i++) {
		const struct task *task = tree_snapshot_task(&query->look, &ready->ids[i]);

		ready->left += task && tree_snapshot_reason(&query->look, task) == REASON_READY;
	}
}

static int
evaluate_ready(struct query *query)
{
	struct ready_query *of = (struct ready_query *)query;

	observer_evaluate(of->look.observer, fetch_ready, of);
	return ZKQ_OK;
}

static int
inspect_ready(struct zkq *handle, int64_t deadline_ms, struct ready *ready)
{
	static query_step_fn *const steps[] = { SNAPSHOT_STEPS, evaluate_ready, NULL };
	struct ready_query *query = query_new(sizeof *query, handle, steps, NULL);

	if (!query)
		return ZKQ_ENOMEM;
	query->ready = ready;
	query->query.look = &query->look;
	query->query.free = tree_snapshot_free_query;
	query_begin(&query->query, NULL);
	return loop_query(handle, ZKQ_OK, deadline_ms, NULL);
}

int
stalled_find(struct zkq *handle, int64_t deadline_ms, struct stalled *stalled)
{
	struct ready ready = { .count = 0 };
	const int64_t since_ms = link_now_ms();
	int error = inspect_ready(handle, deadline_ms, &ready);

	*stalled = (struct stalled){ .count = 0 };
	for (int64_t pause_ms = PAUSE_FIRST_MS; error == ZKQ_OK && ready.count && pause_ms <= PAUSE_MAX_MS;
	     pause_ms *= 2) {
		const int64_t until_ms = link_now_ms() + pause_ms;

		if (until_ms >= deadline_ms)
			return ZKQ_ETIMEOUT;
		while (loop_turn(handle, until_ms, NULL, 0))
			;
		error = inspect_ready(handle, deadline_ms, &ready);
		if (ready.left < ready.count)
			return error; /* one of them has moved */
	}
	if (error == ZKQ_OK && ready.count)
		*stalled = (struct stalled){ ready.count, ready.ids[0], link_now_ms() - since_ms };
	return error;
}
