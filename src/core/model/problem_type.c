/* SPDX-License-Identifier: Apache-2.0 */
/*
 * problem_type.c: the codes and titles of problems; declared in problem.h. The codes also appear in znode names.
 */
#include <assert.h>
#include <string.h>

#include "core/model/problem.h"

const struct problem_type problem_types[PROBLEM_CODES] = {
	[PROBLEM_NO_LEADER] = { "NoLeader", "error", "cluster", "No ", " is running", SEEN_BY_CLIENTS },
	[PROBLEM_NO_WORKER] = { "NoWorker", "warning", "cluster", "No ", " is running", SEEN_BY_ALL },
	[PROBLEM_LEADER_CANNOT_READ] = { "LeaderCannotRead", "error", "cluster", "The leader cannot read ", "",
	    SEEN_BY_CLIENTS },
	[PROBLEM_QUEUE_UNREADABLE] = { "QueueUnreadable", "error", "queue", "Cannot read queue ", "", SEEN_BY_ALL },
	[PROBLEM_QUEUE_INVALID] = { "QueueInvalid", "error", "queue", "The settings of queue ", " cannot be read",
	    SEEN_BY_ALL },
	[PROBLEM_STORE_DOWN] = { "StoreDown", "error", "cluster", "The file ", " is down", SEEN_BY_ALL },
	[PROBLEM_STORE_FAILING] = { "StoreFailing", "error", "cluster", "The file store at ", " is failing",
	    SEEN_BY_CLIENTS },
	[PROBLEM_RESTORED] = { "Restored", "warning", "cluster", "", " was restored from an older copy", SEEN_BY_ALL },
	[PROBLEM_SCHEDULE_INPUT_MISSING] = { "ScheduleInputMissing", "error", "schedule", "The input of schedule ",
	    " is missing", SEEN_BY_CLIENTS },
	[PROBLEM_INPUT_MISSING] = { "InputMissing", "error", "task", "The input of ", " is missing", SEEN_BY_CLIENTS },
	[PROBLEM_SERVICE_CRASHING] = { "ServiceCrashing", "error", "task", "Service ", " keeps crashing", SEEN_BY_ALL },
	[PROBLEM_ALWAYS_FAILS] = { "AlwaysFails", "error", "schedule", "", " keeps failing", SEEN_BY_CLIENTS },
	[PROBLEM_SCHEDULE_INVALID] = { "ScheduleInvalid", "error", "schedule", "Schedule ", " is invalid",
	    SEEN_BY_ALL },
	[PROBLEM_SCHEDULE_FAILED] = { "ScheduleFailed", "error", "schedule", "A run of ", " failed", SEEN_BY_CLIENTS },
	[PROBLEM_RESULTS_REMOVED] = { "ResultsRemoved", "warning", "queue", "Queue ",
	    " has lost results of unfinished work", SEEN_BY_ALL },
	[PROBLEM_HISTORY_INCOMPLETE] = { "HistoryIncomplete", "warning", "queue", "The history of queue ",
	    " has lost records", SEEN_BY_ALL },
	[PROBLEM_RESULTS_STUCK] = { "ResultsStuck", "warning", "queue", "The results of queue ", " fill ZooKeeper",
	    SEEN_BY_ALL },
	[PROBLEM_QUEUE_FULL] = { "QueueFull", "warning", "queue", "Queue ", " is full", SEEN_BY_ALL },
	[PROBLEM_STORE_LIMIT] = { "StoreLimit", "warning", "queue", "The file store is full for queue ", "",
	    SEEN_BY_CLIENTS },
	[PROBLEM_SCHEDULE_MISSED] = { "ScheduleMissed", "warning", "schedule", "Schedule ", " missed a run",
	    SEEN_BY_CLIENTS },
	[PROBLEM_FILES_LEFT] = { "FilesLeft", "warning", "queue", "A task of queue ", " left files behind",
	    SEEN_BY_ALL },
	[PROBLEM_NO_MATCH] = { "NoMatch", "warning", "task", "No worker can run ", "", SEEN_BY_ALL },
	[PROBLEM_QUEUE_UNSERVED] = { "QueueUnserved", "warning", "queue", "No worker takes tasks of queue ", "",
	    SEEN_BY_ALL },
	[PROBLEM_WORKER_LOST] = { "WorkerLost", "warning", "worker", "Worker ", " is lost", SEEN_BY_ALL },
	[PROBLEM_WORKER_DUPLICATE] = { "WorkerDuplicate", "warning", "worker", "Two workers have the name ", "",
	    SEEN_BY_CLIENTS },
	[PROBLEM_WORKER_UNHEALTHY] = { "WorkerUnhealthy", "warning", "worker", "Worker ", " is unhealthy",
	    SEEN_BY_ALL },
	[PROBLEM_WORKER_FAILING] = { "WorkerFailing", "warning", "worker", "Tasks keep failing on worker ", "",
	    SEEN_BY_ALL },
	[PROBLEM_RESERVATION_STALLED] = { "ReservationStalled", "warning", "task", "Task ",
	    " keeps reserved capacity idle", SEEN_BY_ALL },
	[PROBLEM_QUEUE_PAUSED] = { "QueuePaused", "warning", "queue", "Queue ", " is still paused", SEEN_BY_ALL },
	[PROBLEM_SCHEDULE_PAUSED] = { "SchedulePaused", "warning", "schedule", "Schedule ", " is still paused",
	    SEEN_BY_ALL },
	[PROBLEM_SCHEDULE_OVERDUE] = { "ScheduleOverdue", "warning", "schedule", "Schedule ", " is overdue",
	    SEEN_BY_ALL },
	[PROBLEM_NOTIFICATIONS_FAILING] = { "NotificationsFailing", "warning", "queue", "Notifications of queue ",
	    " are failing", SEEN_BY_ALL },
	[PROBLEM_QUEUE_NEARLY_FULL] = { "QueueNearlyFull", "warning", "queue", "Queue ", " is nearly full",
	    SEEN_BY_ALL },
	[PROBLEM_WORKER_DOWN] = { "WorkerDown", "warning", "worker", "Worker ", " went down", SEEN_BY_CLIENTS },
	[PROBLEM_INCOMPLETE] = { "Incomplete", "warning", "cluster", "Not all ", " have been examined",
	    SEEN_BY_CLIENTS },
	[PROBLEM_JOB_FAILED] = { "JobFailed", "warning", "task", "Job ", " failed", SEEN_BY_CLIENTS },
	[PROBLEM_TASK_FAILED] = { "TaskFailed", "warning", "task", "Task ", " failed", SEEN_BY_CLIENTS },
};

const char *
problem_code_word(enum problem_code code)
{
	assert(code < PROBLEM_CODES);
	return problem_types[code].code;
}

bool
problem_is_of_schedule(enum problem_code code)
{
	return strcmp(problem_types[code].kind, "schedule") == 0;
}
