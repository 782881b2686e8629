/* SPDX-License-Identifier: Apache-2.0 */
/*
 * order.c: checks assignment order and progress; see order.h.
 */
#include "tests/audit/checker/order.h"

#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "tests/audit/checker/finding.h"
#include "tests/audit/checker/task.h"

#define ORDER_GRACE_MS 10000 /* allows for the leader's pause after an assignment with an unknown outcome */
#define ROUND_MS 1000
#define RECOVERY_MS 30000 /* assignment must resume within this time after the last injected fault */

/* Tasks of one queue, class and priority that were never assigned, in order of submission. */
struct waiters {
	struct {
		char queue[QUEUE_NAME_MAX + 1];
		uint8_t priority;
		uint64_t class_hash;
	} key;
	struct task *first, *last;
	UT_hash_handle hh;
};

/* Returns the list for the task's queue and class with this priority, and creates it on first use. */
static struct waiters *
waiters_of(struct audit *audit, const struct task *task, uint8_t priority)
{
	struct waiters *waiters, key;

	memset(&key.key, 0, sizeof key.key);
	strcpy(key.key.queue, task->key.queue);
	key.key.priority = priority;
	key.key.class_hash = task->name.class_hash;
	HASH_FIND(hh, audit->waiters, &key.key, sizeof key.key, waiters);
	if (!waiters) {
		waiters = xcalloc(1, sizeof *waiters);
		waiters->key = key.key;
		HASH_ADD(hh, audit->waiters, key, sizeof waiters->key, waiters);
	}
	return waiters;
}

void
order_wait(struct audit *audit, struct task *task)
{
	if (task->waiters || task->name.key_hash)
		return; /* tasks with an affinity key wait for their worker */
	struct waiters *waiters = waiters_of(audit, task, task->name.priority);
	task->waiters = waiters;
	task->previous_waiter = waiters->last;
	task->next_waiter = NULL;
	if (waiters->last)
		waiters->last->next_waiter = task;
	else
		waiters->first = task;
	waiters->last = task;
}

void
order_leave(struct task *task)
{
	struct waiters *waiters = task->waiters;

	if (!waiters)
		return;
	if (task->previous_waiter)
		task->previous_waiter->next_waiter = task->next_waiter;
	else
		waiters->first = task->next_waiter;
	if (task->next_waiter)
		task->next_waiter->previous_waiter = task->previous_waiter;
	else
		waiters->last = task->previous_waiter;
	task->waiters = NULL;
	task->overtaken_ms = 0; /* only the first assignment is checked */
}

/*
 * Returns the oldest waiting task with the same queue and class and this priority. Returns NULL if there is none, or if
 * it was created within the grace period or in an earlier ZooKeeper epoch.
 */
static struct task *
oldest_waiter(const struct step *step, const struct task *task, uint8_t priority)
{
	struct task *first = waiters_of(step->audit, task, priority)->first;

	return first && first->created_zxid >> 32 == step->txn->zxid >> 32 &&
		step->txn->wall_ms - first->created_ms > ORDER_GRACE_MS
	    ? first
	    : NULL;
}

/*
 * A placement round assigns many tasks, with one transaction per worker, in any order. A task therefore counts as
 * overtaken only if it is still waiting ROUND_MS later.
 */
void
order_claimed(struct step *step, struct task *task)
{
	const int64_t now_ms = step->txn->wall_ms;

	if (task->overtaken_ms && now_ms - task->overtaken_ms > ROUND_MS)
		finding_fault(step, "I18",
		    "a task was assigned %.1f s before task %s, which was submitted earlier or has a "
		    "higher priority, and had waited for %.0f s",
		    (double)(now_ms - task->overtaken_ms) / 1000, audit_task_id(task),
		    (double)(now_ms - task->created_ms) / 1000);
	for (uint8_t priority = task->name.priority; task->waiters && priority <= PRIORITY_MAX; priority++) {
		struct task *first = oldest_waiter(step, task, priority);

		if (first && first != task && !first->overtaken_ms &&
		    (priority > task->name.priority || first->created_zxid < task->created_zxid))
			first->overtaken_ms = now_ms;
	}
	order_leave(task);
}

void
order_count(struct audit *audit, struct task *task)
{
	const bool waits = task->in_tasks && !task->claims && !task->conditions && !task->hold_wanted &&
	    !task->in_job && !(task->delay_ms && task->retry_ms + task->delay_ms > audit->now_ms);

	if (waits && !task->waiting_ms) {
		task->waiting_ms = audit->now_ms;
		audit->unclaimed++;
	} else if (!waits && task->waiting_ms) {
		task->waiting_ms = 0;
		audit->unclaimed--;
	}
}

/* I16: returns how long tasks have waited without any assignment since the last injected fault ended. */
static int64_t
since_heal(const struct audit *audit)
{
	if (!audit->healed_ms || audit->now_ms < audit->healed_ms)
		return 0;
	return audit->now_ms -
	    (audit->stalled_since_ms > audit->healed_ms ? audit->stalled_since_ms : audit->healed_ms);
}

void
order_pause(struct step *step)
{
	struct audit *audit = step->audit;

	if (audit->stalled_since_ms && (step->claimed || !audit->unclaimed)) {
		if (since_heal(audit) > RECOVERY_MS)
			finding_fault(step, "I16",
			    "tasks waited, and none was assigned for %.0f s after the last fault",
			    (double)since_heal(audit) / 1000);
		audit->stalled_since_ms = 0;
	}
	if (!audit->stalled_since_ms && audit->unclaimed)
		audit->stalled_since_ms = audit->now_ms;
}

void
order_end(struct audit *audit)
{
	if (audit->stalled_since_ms && audit->unclaimed && since_heal(audit) > RECOVERY_MS)
		finding_end(audit, "I16", 0, "tasks wait, and none was assigned for %.0f s after the last fault",
		    (double)since_heal(audit) / 1000);
}

void
order_forget_all(struct audit *audit)
{
	struct waiters *waiters, *next;

	HASH_ITER (hh, audit->waiters, waiters, next) {
		HASH_DEL(audit->waiters, waiters);
		free(waiters);
	}
	audit->unclaimed = audit->stalled_since_ms = 0;
}
