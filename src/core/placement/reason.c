/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reason.c: the codes and remedies of the reasons for which tasks wait.
 */
#include "core/placement/reason.h"

#include <assert.h>

static const struct {
	const char *word, *remedy;
} reasons[REASONS] = {
	[REASON_CANCELLING] = { "Cancelling",
	    "no action needed: the task ends when the leader or its worker sees the cancel request" },
	[REASON_HELD] = { "Held", "release the task: zkq release" },
	[REASON_DEPENDENCY] = { "Dependency", "the tasks that it depends on must end" },
	[REASON_SUBMITTING] = { "Submitting",
	    "the rest of its job must be submitted; if that fails, the task is removed" },
	[REASON_NO_LEADER] = { "NoLeader", "start a dispatcher: zkq-dispatcher" },
	[REASON_TAKING_OVER] = { "TakingOver",
	    "no action needed: a new leader is reading the cluster state, or waits after a restore" },
	[REASON_INBOX] = { "Inbox",
	    "the leader must move the task from the inbox into the queue; if this is slow, see the dispatcher's log" },
	[REASON_WORKER_LOST] = { "WorkerLost",
	    "its worker must reconnect; otherwise the task is assigned to another worker" },
	[REASON_NOT_STARTED] = { "NotStarted",
	    "other tasks on its worker must end; if another worker is idle, the task moves there" },
	[REASON_DELAYED] = { "Delayed", "its start time or the end of its retry delay must be reached" },
	[REASON_INPUT] = { "InputUnavailable",
	    "a worker must be able to download its files; see zkq show and zkq doctor" },
	[REASON_UNREADABLE] = { "Unreadable",
	    "the leader must be able to read its znodes; the dispatcher's log names the unreadable one" },
	[REASON_QUEUE_PAUSED] = { "QueuePaused", "resume the queue: zkq queue resume" },
	[REASON_STORE_DOWN] = { "StoreDown", "start zkq-store, which has its files; see zkq doctor" },
	[REASON_RESULTS_STUCK] = { "ResultsStuck",
	    "results must leave ZooKeeper: start or upgrade zkq-store, shorten --keep, or raise the dispatchers' "
	    "--tree-memory" },
	[REASON_THROTTLED] = { "Throttled",
	    "no action needed: back pressure holds the queue until the leader has removed old results from ZooKeeper" },
	[REASON_HISTORY_BEHIND] = { "HistoryBehind",
	    "no action needed: back pressure holds the queue until zkq-store has recorded results, so that they can "
	    "leave ZooKeeper" },
	[REASON_JOB_LIMIT] = { "JobLimit",
	    "another task of its job must end; or raise the limit: zkq update -j N JOB" },
	[REASON_CLASS_UNKNOWN] = { "ClassUnknown",
	    "the znode of its class must be restored; or cancel the task, and submit it again" },
	[REASON_CLASS_INVALID] = { "ClassInvalid",
	    "the znode of its class must be repaired; or cancel the task, and submit it again" },
	[REASON_NO_WORKER] = { "NoWorker",
	    "a worker must serve the queue: [queue NAME] in its zkq.conf, or zkq-worker --queues" },
	[REASON_NO_MATCH] = { "NoMatch",
	    "a worker must meet the task's requirements; zkq explain shows what each worker lacks" },
	[REASON_DRAINING] = { "Draining", "start a worker that serves the queue, or end a drain: zkq worker resume" },
	[REASON_UNHEALTHY] = { "Unhealthy",
	    "start a worker that serves the queue, or repair an unhealthy one; zkq worker list shows the problem" },
	[REASON_LIMIT] = { "Limit",
	    "tasks under the same limit must end; or raise the limit: zkq limit set, zkq queue set" },
	[REASON_NO_IDLE_WORKER] = { "NoIdleWorker",
	    "a worker must become idle: workers were lost while running this task, so it now runs alone" },
	[REASON_FAILING] = { "Failing",
	    "a slot must become free on another worker; or find out why its job or command fails on the free workers" },
	[REASON_SPREAD] = { "Spread",
	    "its spread limit is reached: a similar task must end, or a slot must become free elsewhere" },
	[REASON_NO_RESOURCE] = { "NoResource", "a task that uses the same resources must end" },
	[REASON_PRIORITY] = { "Priority",
	    "tasks of a higher priority must start first, and then a slot must become free" },
	[REASON_NO_SLOT] = { "NoSlot", "a slot must become free; or start another worker that serves the queue" },
	[REASON_ALONE] = { "Alone",
	    "a task that must run alone must end, or a slot must become free on another worker" },
	[REASON_RESERVED] = { "Reserved",
	    "the task with the reservation must start first, or a slot must become free elsewhere" },
	[REASON_RATE] = { "Rate",
	    "no action needed: the dispatcher limits the assignments per second (zkq-dispatcher --max-rate)" },
	[REASON_READY] = { "Ready", "no action needed: the leader is about to assign the task" },
	[REASON_UNKNOWN] = { "Unknown", "run zkq explain, which reads the whole queue" },
};

const char *
reason_word(enum reason reason)
{
	assert(reason < REASONS);
	return reasons[reason].word;
}

const char *
reason_remedy(enum reason reason)
{
	assert(reason < REASONS);
	return reasons[reason].remedy;
}

static const enum reason reason_by_refusal[REFUSALS] = {
	[REFUSAL_NONE] = REASON_NO_SLOT,
	[REFUSAL_QUEUE] = REASON_NO_WORKER,
	[REFUSAL_LOST] = REASON_NO_WORKER,
	[REFUSAL_NOT_ON] = REASON_NO_MATCH,
	[REFUSAL_WHERE] = REASON_NO_MATCH,
	[REFUSAL_FEATURE] = REASON_NO_MATCH,
	[REFUSAL_TOO_SMALL] = REASON_NO_MATCH,
	[REFUSAL_DRAINING] = REASON_DRAINING,
	[REFUSAL_UNHEALTHY] = REASON_UNHEALTHY,
	[REFUSAL_FAILING] = REASON_FAILING,
	[REFUSAL_SUSPECT] = REASON_NO_IDLE_WORKER,
	[REFUSAL_ALONE] = REASON_ALONE,
	[REFUSAL_RESERVED] = REASON_RESERVED,
	[REFUSAL_SPREAD] = REASON_SPREAD,
	[REFUSAL_RESOURCE] = REASON_NO_RESOURCE,
	[REFUSAL_NO_SLOT] = REASON_NO_SLOT,
};

enum reason
reason_of_refusal(enum refusal refusal)
{
	assert(refusal < REFUSALS);
	return reason_by_refusal[refusal];
}
