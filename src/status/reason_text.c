/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reason_text.c: the sentences for reasons. tests/lint/sentences compares them with those of the console.
 */
#include "config.h"

#include "status/reason_text.h"

#include <string.h>

static const struct reason_row {
	const char *code, *of_task, *of_worker;
} rows[] = {
	{ "Cancelling", "it is being cancelled", NULL },
	{ "Held", "it is held until released", NULL },
	{ "Dependency", "other tasks must end first", NULL },
	{ "Submitting", "its job is being submitted", NULL },
	{ "NoLeader", "no dispatcher is the leader", NULL },
	{ "TakingOver", "a new leader is starting", NULL },
	{ "Inbox", "it is not accepted yet", NULL },
	{ "WorkerLost", "the worker was lost", "is lost" },
	{ "NotStarted", "it has not started yet", NULL },
	{ "Delayed", "it is delayed", NULL },
	{ "InputUnavailable", "its files cannot be downloaded", NULL },
	{ "Unreadable", "a record is unreadable", NULL },
	{ "QueuePaused", "the queue is paused", NULL },
	{ "StoreDown", "the file store is down", NULL },
	{ "ResultsStuck", "results fill ZooKeeper", NULL },
	{ "Throttled", "old results are being removed", NULL },
	{ "HistoryBehind", "the store is recording old results", NULL },
	{ "JobLimit", "the job is at its limit", NULL },
	{ "ClassUnknown", "requirements are missing", NULL },
	{ "ClassInvalid", "requirements are invalid", NULL },
	{ "NoWorker", "no worker serves the queue", NULL },
	{ "NoMatch", "no worker is suitable", "is not suitable" },
	{ "Draining", "suitable workers are draining", "is draining" },
	{ "Unhealthy", "workers are unhealthy", "is unhealthy" },
	{ "Limit", "a limit is reached", NULL },
	{ "NoIdleWorker", "an idle worker is needed", "is not idle" },
	{ "Failing", "free workers keep failing", "keeps failing" },
	{ "Spread", "the spread limit is reached", "has reached the spread limit" },
	{ "NoResource", "resources are in use", "lacks free resources" },
	{ "Priority", "higher priorities go first", NULL },
	{ "NoSlot", "all suitable slots are in use", "lacks free slots" },
	{ "Alone", "free workers are set aside", "is set aside for one task" },
	{ "Reserved", "free slots are reserved", "is reserved" },
	{ "Rate", "the start rate is limited", NULL },
	{ "Ready", "it is about to start", NULL },
	{ "Unknown", "the reason is not known", NULL },
};

static const struct reason_row *
find_row(const char *code)
{
	for (size_t i = 0; code && i < sizeof rows / sizeof *rows; i++)
		if (strcmp(rows[i].code, code) == 0)
			return &rows[i];
	return NULL;
}

const char *
reason_text_of_task(const char *code)
{
	const struct reason_row *row = find_row(code);

	return row ? row->of_task : code;
}

const char *
reason_text_of_worker(const char *code)
{
	const struct reason_row *row = find_row(code);

	return row && row->of_worker ? row->of_worker : code;
}
