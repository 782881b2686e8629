/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stuck.c: searches a snapshot for stuck tasks. The ranges of reasons rely on the order of enum reason.
 */
#include "config.h"

#include "lib/reader/stuck.h"

#include <assert.h>

#include "core/tree/awaited.h"
#include "core/tree/claim.h"
#include "core/tree/class.h"
#include "core/tree/condition.h"
#include "core/tree/job.h"
#include "core/tree/task.h"
#include "core/tree/waiting.h"
#include "core/tree/worker.h"
#include "lib/reader/position.h"

/* This many direct and indirect dependencies of a task are searched for one that is stuck. */
#define DEPENDENCIES_MAX 1000

/* The tasks of a breadth-first search, in the order in which they are visited. */
struct search {
	struct task *tasks[DEPENDENCIES_MAX];
	int count;
};

static bool
lacks_worker(enum reason reason)
{
	return reason >= REASON_CLASS_UNKNOWN && reason <= REASON_UNHEALTHY;
}

/* Returns whether there are workers for the task, but none of them takes it now. */
static bool
lacks_room(enum reason reason)
{
	return reason > REASON_LIMIT && reason < REASON_RATE;
}

/* Returns whether the workers that could run the task have services, and no task that ends. */
static bool
waits_for_services(const struct tree *tree, const struct task *task)
{
	bool has_service = false;

	for (const struct worker *worker = tree->workers; worker; worker = worker->hh.next) {
		if (!position_eligible(task, worker))
			continue;
		for (const struct claim *claim = worker->claims; claim; claim = claim->hh.next) {
			if (!claim->task->class->service)
				return false;
			has_service = true;
		}
	}
	return has_service;
}

/*
 * A hold or a start time does not count, because the user has asked for it. A task that depends on a single worker
 * counts whenever that worker does not take it.
 */
static bool
is_stuck(const struct task *task, enum reason reason)
{
	switch (reason) {
	case REASON_NO_LEADER:
	case REASON_UNREADABLE:
	case REASON_QUEUE_PAUSED:
	case REASON_STORE_DOWN:
	case REASON_FAILING:
		return true;
	default:
		return lacks_worker(reason) || (lacks_room(reason) && condition_pins(task));
	}
}

struct task *
stuck_find_next_member(const struct tree_snapshot *snapshot, const struct task *entry)
{
	const struct job *job = entry->job;
	struct task *ready = NULL;
	struct task *unassigned = NULL;
	struct task *prefetched = NULL;

	if (!entry->is_job || !job)
		return NULL;

	for (uint32_t number = 0; number < job->block_count * MULTI_TASKS_MAX; number++) {
		struct task *member = job_member(job, number);

		if (!member)
			continue;
		const enum reason reason = tree_snapshot_reason(snapshot, member);
		if (is_stuck(member, reason))
			return member;
		if (!ready && waiting_state(member) == STATE_WAITING)
			ready = member;
		if (!unassigned && member->phase != TASK_CLAIMED)
			unassigned = member;
		if (!prefetched && reason == REASON_NOT_STARTED)
			prefetched = member;
	}

	if (ready)
		return ready;
	return unassigned ? unassigned : prefetched;
}

static void
add_dependencies(struct search *search, const struct tree_snapshot *snapshot, const struct task *task)
{
	if (!task->conditions)
		return;

	for (const struct condition_znode *znode = task->conditions->znodes; znode; znode = znode->next) {
		if (search->count == DEPENDENCIES_MAX)
			return;
		if (!condition_is_dependency(&znode->value))
			continue;
		const struct task_id id = task_id_from_text(znode->value.text);
		struct task *dependency = tree_snapshot_task(snapshot, &id);

		if (dependency)
			search->tasks[search->count++] = dependency;
	}
}

struct task *
stuck_find_task(const struct tree_snapshot *snapshot, struct task *start, enum reason *stuck_reason)
{
	struct search search = { .tasks = { start }, .count = 1 };

	assert(start);
	for (int i = 0; i < search.count; i++) {
		struct task *member = stuck_find_next_member(snapshot, search.tasks[i]);
		struct task *task = member ? member : search.tasks[i];
		const enum reason reason = tree_snapshot_reason(snapshot, task);
		const bool needs_room = !task->is_job && lacks_room(reason);

		if (is_stuck(task, reason) || (needs_room && waits_for_services(tree_snapshot_tree(snapshot), task))) {
			*stuck_reason = reason;
			return task;
		}
		add_dependencies(&search, snapshot, search.tasks[i]);
	}
	return NULL;
}
